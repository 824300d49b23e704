"""Compares 300 imports, each with one key added, removed or emptied, with the frameworks' resolved arguments.

The records are in tests/frameworks/resolved. STEPCAST_BINARY is the program. With STEPCAST_PYTHON, the real Trainer
resolves its configurations again. --table prints the counts, and the cases whose import is not the same.
"""
import collections
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile
import unittest
from typing import Any

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(TESTS / "oracles"))
from one_key_changes import Json, changed, nested  # noqa: E402

STEPCAST = os.path.abspath(os.environ["STEPCAST_BINARY"])
SILENT = "differs silently"
# A scenario omits these values.
DEFAULTS = {"zero_stage": 0, "reshard_after_forward": True, "offload": "none", "micro_batch_size": 1, "ep": 1,
            "virtual_stages": 1, "gradient_dtype": "fp32"}


def recorded(framework: str) -> Any:
    return json.loads((TESTS / "frameworks" / "resolved" / f"{framework}.json").read_text())


def run_import(framework: str, keys: Json, *options: str) -> subprocess.CompletedProcess[str]:
    with tempfile.TemporaryDirectory() as folder:
        if framework == "megatron":
            flags = shlex.join(word for pair in keys.items() for word in pair if word is not None)
            pathlib.Path(folder, "run.sh").write_text("torchrun --nproc_per_node 8 pretrain_gpt.py " + flags)
            inputs = ["megatron-lm", "run.sh"]
        else:
            settings = nested(keys)
            inputs = ["trl" if framework == "trainer" else framework, "run.yaml", "--model", "Qwen/Qwen2.5-0.5B"]
            if "launcher" in settings:
                pathlib.Path(folder, "launcher.yaml").write_text(
                    "".join(f"{key}: {json.dumps(value)}\n" for key, value in settings.pop("launcher").items()))
                inputs += ["--with", "launcher.yaml"]
            pathlib.Path(folder, "run.yaml").write_text(json.dumps(settings))
        return subprocess.run([STEPCAST, "import", *inputs, "--topology", "dgx-h100", "-o", "-", *options],
                              capture_output=True, text=True, cwd=folder)


def field(scenario: Json, path: str) -> Any:
    """Returns a field of the scenario, or one of the counts that follow from several fields."""
    model, training = scenario["model"], scenario["training"]
    if path == "moment_bytes":
        return 2 if training["optimizer"] == "adam_8bit" else 4 if training.get("moment_dtype") == "bf16" else 8
    if path in ("moe_layers", "window_layers"):
        period = [run for run in model.get("layers", [{}]) for _ in range(run.get("count", 1))]
        layers = (period * model["num_layers"])[:model["num_layers"]]
        if path == "window_layers":
            return sum("sliding_window" in layer for layer in layers)
        step = model.get("interleave_moe_layer_step", 1)
        return sum(layer.get("experts", "num_experts" in model)
                   for layer in layers[model.get("first_k_dense_replace", 0) + step - 1::step])
    section, key = path.split(".")
    return (scenario[section] if isinstance(scenario[section], dict) else {}).get(key, DEFAULTS.get(key, False))


def judge(framework: str, base: Json, key: str, value: Any, result: Json | str) -> tuple[str, str]:
    """Returns the verdict on one case, and its details."""
    run = run_import(framework, changed(base["keys"], key, value))
    if run.returncode != 0:
        assert run.returncode in (2, 3, 4, 6), run.stderr
        return ("both reject", "") if isinstance(result, str) else ("stepcast rejects", run.stderr.splitlines()[0])
    if isinstance(result, str):
        return SILENT if result == "invalid value" else "has no run to compare", result
    scenario = json.loads(run.stdout)
    wrong = ", ".join(f"{path} is {field(scenario, path)}, not {fact}"
                      for path, fact in {**base["fields"], **result}.items()
                      if fact is not None and field(scenario, path) != fact)
    # Only an omission counts, because every answer repeats it. It must name the changed key.
    is_named = re.search(re.escape(key.split(".")[-1]) + r"\b", json.dumps(scenario.get("left_out", [])))
    return "same" if not wrong else "differs with a warning" if is_named else SILENT, wrong


def verdicts(framework: str) -> list[tuple[str, str]]:
    record = recorded(framework)
    rows = [(case[:3], *judge(framework, record["bases"][case[0]], *case[1:])) for case in record["cases"]]
    return [(verdict, details and f"{case}: {details}") for case, verdict, details in rows]


class ResolvedKeys(unittest.TestCase):
    def test_no_import_differs_silently(self) -> None:
        for framework in ("trainer", "megatron"):
            with self.subTest(framework):
                rows = verdicts(framework)
                self.assertEqual([details for verdict, details in rows if verdict == SILENT], [])
                self.assertLessEqual(sum(verdict == "stepcast rejects" for verdict, _ in rows), 10)

    @unittest.skipUnless(os.environ.get("STEPCAST_PYTHON"), "needs Transformers")
    def test_the_record_is_that_of_the_real_trainer(self) -> None:
        run = subprocess.run([os.environ["STEPCAST_PYTHON"], "-B", TESTS / "oracles" / "resolved_trainer.py"],
                             capture_output=True, text=True)
        self.assertEqual(run.returncode, 0, run.stderr)
        for part in ("bases", "cases"):
            self.assertEqual(json.loads(run.stdout)[part], recorded("trainer")[part])


class OtherValues(unittest.TestCase):
    """Cases without a record, whose expected values follow from the frameworks' sources."""

    def assert_field(self, path: str, expected: Any, framework: str, keys: Json, *options: str) -> str:
        run = run_import(framework, keys, *options)
        self.assertEqual(run.returncode, 0, run.stderr)
        self.assertEqual(field(json.loads(run.stdout), path), expected, keys)
        return run.stderr

    def test_an_empty_value_is_not_the_default(self) -> None:
        self.assert_field("training.precision", "bf16", "axolotl", {"fp16": None, "sequence_len": 64})
        self.assert_field("training.precision", "fp32", "axolotl", {"bf16": None, "sequence_len": 64})
        self.assertIn("dtype has 16 bits", run_import("trl", {"dtype": None, "bf16": True}).stderr)

    def test_only_axolotl_shards_without_the_argument_fsdp(self) -> None:
        keys = {"fsdp_config.offload_params": True}
        self.assert_field("plan.offload", "weights", "axolotl", keys)
        self.assertIn("fsdp_config has no effect", self.assert_field("plan.zero_stage", 0, "trl", keys))

    def test_axolotls_fsdp2_has_no_sharding_strategy(self) -> None:
        self.assert_field("plan.reshard_after_forward", False, "axolotl", {
            "fsdp_version": 2, "fsdp_config": {"sharding_strategy": "FULL_SHARD", "reshard_after_forward": False}})

    def test_transformers_4_wraps_layers_only_on_request_or_for_adapters(self) -> None:
        for words, adapts, wraps in [("", False, False), (" auto_wrap", False, True), ("", True, True)]:
            self.assert_field("plan.reshard_after_forward", wraps, "trl",
                              {"fsdp": "full_shard" + words, "use_peft": adapts}, "--versions", "transformers==4.49")

    def test_an_unlisted_value_is_an_error(self) -> None:
        for framework, key in [("axolotl", "gradient_checkpointing"), ("axolotl", "activation_offloading"),
                               ("axolotl", "ring_attn_func"), ("ms-swift", "lora_dtype")]:
            self.assertIn(f'{key} = "other" is not supported', run_import(framework, {key: "other"}).stderr)

    def test_fp16_and_bf16_exclude_each_other(self) -> None:
        self.assertEqual(run_import("trl", {"fp16": True, "bf16": True}).returncode, 3)
        self.assertEqual(run_import("trl", {"bf16": True}, "--set", "fp16=true").returncode, 3)
        self.assert_field("training.precision", "bf16", "trl", {"fp16": True}, "--set", "bf16=true")

    def test_exports_state_the_number_formats(self) -> None:
        for framework, keys, target, words in [
                ("megatron", recorded("megatron")["bases"]["aware"]["keys"], "megatron-lm", "--exp-avg-sq-dtype fp8"),
                ("trl", {"bf16": False, "torch_compile": True, "loss_type": "nll"}, "accelerate", "model in TF32")]:
            with tempfile.TemporaryDirectory() as folder:
                path = pathlib.Path(folder, "run.json")
                path.write_text(run_import(framework, keys).stdout.replace('"tf32"', '"fp32"'))
                run = subprocess.run([STEPCAST, "export", target, path, "-o", "-"], capture_output=True, text=True)
            self.assertIn(words, run.stdout, run.stderr)

    def test_the_tokenizer_decides_the_vocabulary(self) -> None:
        keys = {**recorded("megatron")["bases"]["gpt"]["keys"], "--tokenizer-type": "HuggingFaceTokenizer",
                "--tokenizer-model": "Qwen/Qwen3-8B"}
        self.assert_field("model.vocab_size", 151936, "megatron", keys)
        self.assert_field("model.vocab_size", 151669, "megatron", {**keys, "--vocab-size": "151669"})
        self.assert_field("model.vocab_size", 1024, "megatron", keys, "--set", "vocab-size=1024")
        self.assertIn("decide the vocabulary",
                      self.assert_field("model.vocab_size", 32000, "megatron", {**keys, "--tokenizer-model": "mine"}))


def print_table() -> None:
    for framework in ("trainer", "megatron"):
        rows = verdicts(framework)
        print(*(f"{verdict}: {details}" for verdict, details in sorted(rows) if details), sep="\n")
        print(framework, dict(collections.Counter(verdict for verdict, _ in rows)))


if __name__ == "__main__":
    if "--table" in sys.argv:
        print_table()
    else:
        unittest.main()
