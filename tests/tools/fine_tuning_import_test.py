"""Fine-tuning configurations come out of `stepcast import` as their frameworks would run them.

tools/manual/contributing.md describes the manifest. STEPCAST_BINARY is the program under test.
"""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
PUBLIC = ROOT / "tests" / "frameworks" / "fine_tuning"
MANIFEST = json.loads((PUBLIC / "manifest.json").read_text())
STEPCAST = os.path.abspath(os.environ.get("STEPCAST_BINARY", ROOT / "build" / "stepcast"))
# These fields are compared for every run. A scenario and the manifest both omit these values.
DEFAULTS: dict[str, Any] = {
    "like": "transformers", "sharding": None, "tp": 1, "cp": 1, "micro_batch_size": 1, "zero_stage": 0,
    "recompute": "none", "offload": "none", "precision": "bf16", "master_weights": True, "optimizer": "adamw",
    "loss": None, "rank": None, "targets": ["q_proj", "v_proj"], "alpha": None, "dropout": 0, "dtype": None,
    "also_trained": [], "base_weights": "unquantized", "batching": "padded", "too_long": "cut",
    "objective": "next_token", "reference": "copy", "dpo_beta": 0.1}
TINY_LLAMA = {"model_type": "llama", "hidden_size": 256, "intermediate_size": 512, "num_hidden_layers": 4,
              "num_attention_heads": 4, "vocab_size": 1024}
AXOLOTL = "base_model: meta-llama/Llama-3.2-1B\nsequence_len: 256\n"
LORA = "adapter: lora\nlora_r: 8\n"
MEGATRON = ("train --num-layers 2 --hidden-size 64 --num-attention-heads 4 --seq-length 64 --vocab-size 128 "
            "--micro-batch-size 1 --global-batch-size 8 --bf16 ")
Run = subprocess.CompletedProcess[str]


class Importing(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def stepcast(self, *words: object) -> Run:
        return subprocess.run([STEPCAST, *map(str, words)], capture_output=True, text=True, timeout=120, cwd=PUBLIC)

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
        training, stack = written["training"], written["stack"]
        fields = {**DEFAULTS, **written, **written["plan"], **training, **training.get("adapters", {}),
                  **training.get("lengths", {}), **written.get("run", {}),
                  **(stack if isinstance(stack, dict) else {"like": stack})}
        for key in ("targets", "also_trained"):
            fields[key] = sorted(fields[key])
        self.assertEqual({key: fields.get(key) for key in expected}, expected)

    def assert_rejected(self, run: Run, code: int, words: str) -> None:
        self.assertIn(words, run.stderr)
        self.assertEqual(run.returncode, code, run.stderr)


class PublicConfigurations(Importing):
    def test_manifest_names_the_source_of_every_file(self) -> None:
        self.assertCountEqual([PUBLIC / row["file"] for row in MANIFEST], PUBLIC.glob("*/*"))
        self.assertGreaterEqual(sum("expected" in row for row in MANIFEST), 30)
        for row in MANIFEST:
            self.assertTrue(row["repository"] and row["path"])
            self.assertRegex(row["commit"], "^[0-9a-f]{40}$")

    def test_runs_are_right_or_rejected_by_name(self) -> None:
        for row in MANIFEST:
            with self.subTest(row["file"]):
                run = self.run_import(row["file"], row["options"])
                self.assertIn("read as: " + row["file"].split("/")[0], run.stderr)
                if "expected" in row:
                    self.assert_fields(run, {**DEFAULTS, **row["expected"]})
                else:
                    self.assertIn(row["refused"], run.stderr)
                    self.assertNotEqual(run.returncode, 0)

    def test_imported_run_is_predicted_to_its_end(self) -> None:
        run = self.run_import("axolotl/llama3.2-lora.yml", "--gpus 1 --samples 5000 --mean-length 300")
        prediction = self.stepcast("predict", self.write("run.json", run.stdout), "--json")
        self.assertEqual(prediction.returncode, 0, prediction.stderr)
        self.assertTrue(json.loads(prediction.stdout)["run"]["ends"])


class Keys(Importing):
    def test_unknown_keys_are_reported_and_harmless_ones_are_not(self) -> None:
        text = AXOLOTL + "learning_rate: 1e-4\nsample_paking: true\n"
        self.assert_rejected(self.import_text(text), 6, "add --accept sample_paking\n")
        self.assert_fields(self.import_text(text, "--accept sample_paking"), {"ignored_settings": "sample_paking"})

    def test_other_methods_are_rejected_only_if_they_are_on(self) -> None:
        run = self.import_text(AXOLOTL + LORA + "peft_use_dora: yes\n")
        self.assert_rejected(run, 6, "train.yaml:5: peft_use_dora")
        self.assert_fields(self.import_text(AXOLOTL + LORA + "peft_use_dora: NO\n"), {"rank": 8})

    def test_regular_expression_selects_targets(self) -> None:
        targets = AXOLOTL + LORA + "lora_target_modules: "
        self.assert_fields(self.import_text(targets + r"'model.layers.\d+.(mlp|self_attn).(up|q)_proj'"),
                           {"targets": ["q_proj", "up_proj"]})
        self.assert_rejected(self.import_text(targets + r"'.*\.(3|7)\..*q_proj'"), 6, "in every layer")

    def test_trl_trainer_follows_from_keys_and_names(self) -> None:
        text = "model_name_or_path: Qwen/Qwen2.5-0.5B\nbeta: 0.2\noutput_dir: out/qwen-orpo\n"
        self.assert_rejected(self.import_text(text), 6, "says orpo")
        self.assert_fields(self.import_text(text, "--set trainer=dpo"), {"objective": "dpo", "dpo_beta": 0.2})

    def test_trl_defaults_that_depend_on_the_version_are_named(self) -> None:
        text = "model_name_or_path: Qwen/Qwen2.5-0.5B\nbf16: true\n"
        self.assertIn("apply: gradient_checkpointing=true, loss_type=chunked_nll", self.import_text(text).stderr)
        run = self.import_text(text, "--set gradient_checkpointing=false --set loss_type=nll")
        self.assert_fields(run, {"recompute": "none", "objective": "next_token"})
        self.assertNotIn("defaults of TRL", run.stderr)

    def test_ddp_is_named_as_an_assumption_without_a_launcher(self) -> None:
        self.assertIn("uses DDP", self.import_text(AXOLOTL).stderr)
        launcher = self.write("accelerate.yaml", "distributed_type: MULTI_GPU\nnum_processes: 2\n")
        for options in ("--gpus 1", f"--with {launcher}"):
            run = self.import_text(AXOLOTL, options)
            self.assert_fields(run, {"zero_stage": 0})
            self.assertNotIn("uses DDP", run.stderr)

    def test_missing_limit_on_the_length_asks_for_one(self) -> None:
        run = self.import_text("model_name_or_path: Qwen/Qwen2.5-0.5B\nmax_length: null\n")
        self.assert_rejected(run, 2, "--seq-len")

    def test_max_steps_replaces_the_epochs(self) -> None:
        run = self.import_text(AXOLOTL + "micro_batch_size: 2\nmax_steps: 10\nnum_epochs: 3\n",
                               "--gpus 4 --samples 999")
        self.assert_fields(run, {"samples": 2 * 4 * 10, "epochs": 1})

    def test_deepspeed_file_is_found_from_the_root_of_the_project(self) -> None:
        file = self.write("configs/train.yml", AXOLOTL + "deepspeed: ds/one.json\n")
        self.assert_rejected(self.run_import(file), 2, "--with")
        self.write("ds/one.json", {
            "zero_optimization": {"stage": 1, "overlap_comm": True, "reduce_bucket_size": "auto"},
            "bf16": {"enabled": "auto"}, "train_micro_batch_size_per_gpu": "auto"})
        self.assert_fields(self.run_import(file), {"zero_stage": 1, "bucket_elements": 2048 * 2048})

    def test_megatron_flags_become_adapters(self) -> None:
        def script(flags: str) -> Run:
            return self.run_import(self.write("run.sh", MEGATRON + flags), "--gpus 8")
        self.assert_fields(script("--lora-r 4 --lora-alpha 8 --lora-target-modules linear_qkv linear_fc2"),
                           {"rank": 4, "alpha": 8, "targets": ["linear_fc2", "linear_qkv"]})
        self.assert_rejected(script("--use-lora"), 3, "--lora-r: missing")
        self.assert_rejected(script("--lora-r 4 --lora-target-modules linear_qkv --qlora"), 6, "--qlora")

    def test_megatron_log_has_adapters_only_with_targets(self) -> None:
        words = MEGATRON.replace("--bf16", "--lora-r 16").split()[1:]
        log = "".join(f"  {flag[2:].replace('-', '_')} ........ {value}\n"
                      for flag, value in zip(words[::2], words[1::2]))
        for targets, rank in (("['linear_qkv', 'linear_proj']", 16), ("[]", None)):
            file = self.write("run.log", f"{log}  lora_target_modules ........ {targets}\n")
            self.assert_fields(self.run_import(file, "--gpus 8"), {"rank": rank})


class Models(Importing):
    def test_names_of_other_sizes_are_not_guessed(self) -> None:
        for name in ("example/llama-8b", "nvidia/Llama-3.1-Minitron-4B-Width-Base", "meta-llama/Llama-Guard-3-8B",
                     "codellama/CodeLlama-7b-hf", "Qwen/Qwen1.5-7B", "deepseek-ai/DeepSeek-V2-Lite"):
            self.assert_rejected(self.import_text(f"base_model: {name}\n"), 2, "--model config.json")

    def test_local_folder_gives_the_sizes_and_the_quantization(self) -> None:
        self.write("weights/config.json", {**TINY_LLAMA, "quantization_config": {"quant_method": "awq", "bits": 4}})
        run = self.import_text("base_model: ./weights\n" + LORA)
        self.assert_fields(run, {"base_weights": "gptq_int4"})
        self.assertEqual(json.loads(run.stdout)["model"]["hidden_size"], 256)
        self.assert_rejected(self.import_text("base_model: ./weights\n"), 3, "quantized weights cannot be trained")

    def check(self, quantization: dict[str, Any], **training: object) -> Run:
        self.write("config.json", {**TINY_LLAMA, "quantization_config": quantization})
        return self.stepcast("predict", self.write("scenario.json", {
            "model": "./config.json", "topology": "dgx-h100", "stack": "transformers", "plan": {"dp": 1},
            "training": {"global_batch_size": 1, "seq_len": 64, **training}}), "--json")

    def test_scenario_never_trains_quantized_weights(self) -> None:
        nf4 = {"quant_method": "bitsandbytes", "load_in_4bit": True}
        self.assert_rejected(self.check(nf4), 3, "add training.adapters")
        self.assertIn("left out: quantization_config",
                      self.stepcast("import", "auto", self.folder / "config.json", "-o", "-").stderr)
        lora = {"rank": 8}
        self.assert_rejected(self.check(nf4, adapters=lora, base_weights="int8"), 3, 'base_weights to "nf4"')
        self.assert_rejected(self.check({"quant_method": "gptq", "bits": 3}, adapters=lora), 6, "3-bit gptq")
        memories = [json.loads(run.stdout)["peak_memory_bytes"] for run in (
            self.check(nf4, adapters=lora), self.check({}, adapters=lora, base_weights="nf4"),
            self.check({}, adapters=lora))]
        self.assertEqual(memories[0], memories[1])
        self.assertNotEqual(memories[0], memories[2])

    def test_fp8_and_mxfp4_checkpoints_are_trained_in_16_bits(self) -> None:
        for method in ("fp8", "mxfp4"):
            self.assertEqual(self.check({"quant_method": method}).returncode, 0)


if __name__ == "__main__":
    unittest.main()
