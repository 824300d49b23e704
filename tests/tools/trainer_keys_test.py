"""Tests the imports of keys of TRL, LLaMA-Factory, the Trainer and Accelerate that change a step.

The expected behavior is that of the frameworks' sources. STEPCAST_BINARY is the program.
"""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest
from typing import Any

STEPCAST = os.path.abspath(os.environ["STEPCAST_BINARY"])
MODEL = "model_name_or_path: Qwen/Qwen2.5-0.5B\nper_device_train_batch_size: 1\nbf16: true\n"
FSDP = "fsdp: full_shard auto_wrap\ngradient_checkpointing: false\nfsdp_config:\n"
QLORA = "use_peft: true\nload_in_4bit: true\ndtype: bfloat16\n"


def imported(framework: str, keys: str, *options: str) -> tuple[Any, str]:
    """Returns the scenario and the notes of the import of MODEL with further `keys`."""
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "run.yaml").write_text(MODEL + keys)
        run = subprocess.run([STEPCAST, "import", framework, "run.yaml", "--topology", "dgx-h100", "-o", "run.json",
                              *options], capture_output=True, text=True, cwd=folder)
        if run.returncode != 0:
            raise AssertionError(run.stderr)
        return json.loads(pathlib.Path(folder, "run.json").read_text()), run.stdout + run.stderr


def field(framework: str, keys: str, path: str, *options: str) -> Any:
    """Returns the imported scenario's field at the dotted `path`, or None if it is not set."""
    value = imported(framework, keys, *options)[0]
    for key in path.split("."):
        value = value.get(key) if isinstance(value, dict) else None
    return value


class Keys(unittest.TestCase):
    def test_keys_that_are_modeled(self) -> None:
        for framework, keys, path, expected in [
            ("trl", "gradient_checkpointing_kwargs: {use_reentrant: true}", "stack.checkpoint_early_stop", False),
            ("trl", "gradient_checkpointing_kwargs: {every_n_layers: 2}", "plan.recompute", "every 2"),
            ("trl", "gradient_checkpointing_kwargs: {offload: true}", "plan.offload_activations", True),
            ("trl", "torch_compile_mode: max-autotune", "stack.compile", True),
            ("trl", "use_liger_kernel: true\nlabel_smoothing_factor: 0.1", "training.loss", "plain"),
            ("trl", "accelerator_config: {gradient_accumulation_kwargs: {num_steps: 3}}",
             "training.global_batch_size", 3 * 8),
            ("trl", "accelerate_config: zero3", "plan.zero_stage", 3),
            ("trl", "accelerate_config: zero3\nuse_peft: true", "training.adapters.dtype", "bf16"),
            ("trl", "accelerate_config: zero3\nuse_peft: true", "stack.checkpoint_early_stop", False),
            ("trl", "max_seq_length: 512\nmax_length: 512", "training.seq_len", 512),
            ("trl", "beta: 0.1\nmax_prompt_length: 100\nmax_completion_length: 200", "training.seq_len", 300),
            ("trl", "model_init_kwargs: {attn_implementation: eager}", "stack.attention", "unfused"),
            ("trl", "packing: true", "stack.dense_document_mask", True),
            ("trl", "packing: true\nattn_implementation: flash_attention_2", "stack.dense_document_mask", None),
            ("trl", FSDP + "  auto_wrap_policy: NO_WRAP", "plan.reshard_after_forward", False),
            ("trl", FSDP + "  activation_checkpointing: true", "stack.checkpoints_submodules", True),
            ("trl", FSDP + "  activation_checkpointing: true\n  version: 1", "stack.checkpoints_submodules", None),
            ("trl", "trainer: DPO", "training.objective", "dpo"),
            ("llama-factory", "use_unsloth: true", "plan.offload_activations", True),
            ("llama-factory", "deepspeed: ds_z2_offload_config.json\noptim: paged_adamw_32bit",
             "training.paged_optimizer", None),
            ("llama-factory", "stage: sft", "stack.checkpoint_early_stop", False),
            ("llama-factory", "use_reentrant_gc: false", "stack.checkpoint_early_stop", None),
            ("llama-factory", "enable_liger_kernel: true\nuse_dft_loss: true", "training.loss", "plain"),
            ("llama-factory", "neat_packing: true", "stack.dense_document_mask", True),
        ]:
            with self.subTest(framework=framework, keys=keys):
                self.assertEqual(field(framework, keys, path), expected)

    def test_keys_that_are_not_modeled_are_named(self) -> None:
        for framework, keys, name in [("trl", "device_map: auto", "device_map"),
                                      ("trl", "skip_memory_metrics: false", "skip_memory_metrics"),
                                      ("trl", FSDP + "  auto_wrap_policy: SIZE_BASED_WRAP", "auto_wrap_policy"),
                                      ("trl", FSDP + "  backward_prefetch: NO_PREFETCH", "backward_prefetch"),
                                      ("trl", "deepspeed: {train_micro_batch_size_per_gpu: 4}", "batch size"),
                                      ("llama-factory", "mix_strategy: interleave_over", "mix_strategy"),
                                      ("llama-factory", "tokenized_path: saved", "tokenized_path")]:
            with self.subTest(keys=keys):
                self.assertRegex(imported(framework, keys)[1], f"left out: .*{name}")

    def test_defaults_that_changed_between_releases(self) -> None:
        for framework, keys, path, earlier, later in [
            ("trl", QLORA, "training.adapters.upcast_frozen", ("trl==0.24.0", True), ("trl==0.25.0", None)),
            ("trl", "use_liger_kernel: true", "stack.fp32_chunk_gradient", ("liger-kernel==0.6.1", None),
             ("liger-kernel==0.6.2", True)),
            ("trl", "beta: 0.1\nuse_liger_kernel: true", "training.loss", ("trl==0.24.0", "plain"),
             ("trl==0.25.0", "chunked")),
            ("llama-factory", "", "training.seq_len", ("llamafactory==0.9.0", 1024), ("llamafactory==0.9.1", 2048)),
        ]:
            for version, expected in (earlier, later):
                with self.subTest(path=path, version=version):
                    self.assertEqual(field(framework, keys, path, "--versions", version), expected)


if __name__ == "__main__":
    unittest.main()
