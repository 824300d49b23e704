"""The base class of tests that import fine-tuning runs. STEPCAST_BINARY is the program under test."""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
PUBLIC = ROOT / "tests" / "frameworks" / "fine_tuning"
STEPCAST = os.path.abspath(os.environ.get("STEPCAST_BINARY", ROOT / "build" / "stepcast"))
# These fields are compared for every run. A scenario and the manifest both omit these values.
DEFAULTS: dict[str, Any] = {
    "like": "transformers", "sharding": None, "tp": 1, "cp": 1, "micro_batch_size": 1, "zero_stage": 0,
    "recompute": "none", "offload": "none", "precision": "bf16", "master_weights": True, "optimizer": "adamw",
    "loss": None, "rank": None, "targets": ["q_proj", "v_proj"], "alpha": None, "dropout": 0, "dtype": None,
    "also_trained": [], "base_weights": "unquantized", "batching": "padded", "too_long": "cut",
    "objective": "next_token", "reference": "copy", "dpo_beta": 0.1}
TINY_LLAMA: dict[str, Any] = {"model_type": "llama", "hidden_size": 256, "intermediate_size": 512,
                              "num_hidden_layers": 4, "num_attention_heads": 4, "vocab_size": 1024}
AXOLOTL = "base_model: meta-llama/Llama-3.2-1B\nsequence_len: 256\n"
Run = subprocess.CompletedProcess[str]


class Importing(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def stepcast(self, *words: object) -> Run:
        return subprocess.run([STEPCAST, *map(str, words)], capture_output=True, text=True, timeout=120, cwd=PUBLIC,
                              env={**os.environ, "HF_HUB_CACHE": str(self.folder / "hub")})

    def write(self, name: str, content: object) -> pathlib.Path:
        file = self.folder / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(content if isinstance(content, str) else json.dumps(content))
        return file

    def run_import(self, file: object, options: str = "") -> Run:
        return self.stepcast("import", "auto", file, "--topology", "dgx-h100", *options.split(), "-o", "-")

    def import_text(self, text: str, options: str = "") -> Run:
        return self.run_import(self.write("train.yaml", text), options)

    def assert_fields(self, run: Run, expected: dict[str, Any]) -> None:
        self.assertEqual(run.returncode, 0, run.stderr)
        written = json.loads(run.stdout)
        training, stack, lengths = written["training"], written["stack"], written["training"].get("lengths")
        fields = {**DEFAULTS, **written, **written["plan"], **training, **training.get("adapters", {}),
                  **(lengths if isinstance(lengths, dict) else {}), **written.get("run", {}),
                  **(stack if isinstance(stack, dict) else {"like": stack})}
        for key in ("targets", "also_trained"):
            fields[key] = sorted(fields[key])
        self.assertEqual({key: fields.get(key) for key in expected}, expected)

    def assert_rejected(self, run: Run, code: int, words: str) -> None:
        self.assertIn(words, run.stderr)
        self.assertEqual(run.returncode, code, run.stderr)
