"""Tests the import of fine-tuning runs from their logs and saved state."""
import json
import pathlib
import unittest

from importing import Importing, Run


class TrainerOutput(Importing):
    ADAPTERS = {"peft_type": "LORA", "base_model_name_or_path": "Qwen/Qwen3-0.6B", "r": 4, "target_modules": ["q_proj"]}

    def test_state_gives_the_batch_the_data_set_and_the_time(self) -> None:
        # 50 steps of 8 samples are 0.4 epochs of 1,000 samples.
        self.write("out/adapter_config.json", self.ADAPTERS)
        state = self.write("out/trainer_state.json", json.dumps({
            "epoch": 0.4, "global_step": 50, "max_steps": 50, "num_train_epochs": 1, "train_batch_size": 2,
            "log_history": [{"epoch": 0.1, "grad_norm": float("nan")},
                            {"train_runtime": 125.0, "train_samples_per_second": 3.2}]}, indent=2, sort_keys=True))
        for path in (state, state.parent):
            run = self.run_import(path, "--gpus 2 --seq-len 64")
            self.assert_fields(run, {"rank": 4, "micro_batch_size": 2, "global_batch_size": 8, "samples": 1000,
                                     "epochs": 0.4})
            self.assertEqual(json.loads(run.stdout)["measured"]["step_time"], "2.5 s")
        self.assert_rejected(self.run_import(self.folder), 3, "is a folder without")
        self.write("out/checkpoint-50/training_args.bin", "data.pkl")
        self.assert_rejected(self.run_import(state), 3, "does not hold TrainingArguments")

    def test_saved_arguments_keep_their_nested_settings(self) -> None:
        def saved(**settings: object) -> Run:
            settings |= {"_name_or_path": "meta-llama/Llama-3.2-1B", "per_device_train_batch_size": 2, "bf16": True}
            self.write("config.yaml", json.dumps({key: {"value": value} for key, value in settings.items()}))
            return self.run_import(self.write("wandb-metadata.json", '{"gpu_count": 8}'), "--seq-len 512")
        run = saved(deepspeed={"zero_optimization": {"stage": 3}}, accelerator_config={"split_batches": False},
                    parallelism_config={"tp_size": 1}, train_sampling_strategy="group_by_length")
        self.assert_fields(run, {"zero_stage": 3})
        self.assertIn("train_sampling_strategy", run.stdout + run.stderr)
        self.assert_fields(saved(use_liger_kernel=True, label_smoothing_factor=0.1, gradient_checkpointing=True,
                                 gradient_checkpointing_kwargs={"every_n_layers": 2}),
                           {"loss": "plain", "recompute": "every 2"})
        run = saved(torch_compile=True, torch_compile_backend="eager", peft_config={"default": {"lora_bias": True}})
        self.assert_fields(run, {"compile": None})
        self.assertIn("lora_bias: training the biases", run.stderr)
        self.assert_rejected(saved(parallelism_config={"tp_size": 2}), 6, "tp_size")
        self.assert_rejected(saved(beta=0.1, generate_during_eval=False), 6, "orpo")
        self.assert_rejected(saved(accelerator_config={"split_batches": True}), 6, "split_batches")
        run = saved(ddp_bucket_cap_mb=1, fp8=True, pad_to_multiple_of=512)
        self.assert_fields(run, {"bucket_size": f"{2 ** 20} B", "precision": "fp8"})
        self.assertIn("left out: pad_to_multiple_of", run.stderr)
        self.assert_rejected(saved(precompute_ref_log_probs=False, reference_free=True), 6, "reference_free")

    def test_a_run_has_the_gpus_that_wandb_recorded(self) -> None:
        metadata = self.write("wandb-metadata.json", {"gpu_count": 4, "args": [
            "--model_name_or_path", "gpt2", "--per_device_train_batch_size", "2"]})
        self.assert_fields(self.run_import(metadata), {"num_gpus": 4})
        self.write("config.yaml", {"_name_or_path": {"value": "gpt2"}, "per_device_train_batch_size": {"value": 2}})
        self.assert_fields(self.run_import(metadata), {"num_gpus": 4})

    def test_log_gives_the_size_of_the_data_set(self) -> None:
        log = self.write("train.log", "***** Running training *****\n  Num examples = 1,000\n  Num Epochs = 2\n"
                         "  Instantaneous batch size per device = 2\n"
                         "  Total train batch size (w. parallel, distributed & accumulation) = 4\n"
                         "  Gradient Accumulation steps = 2\n  Total optimization steps = 500\n{'loss': 1.5}\n"
                         "***** Running Evaluation *****\n  Num examples = 30\n")
        run = self.run_import(self.write("adapter_config.json", self.ADAPTERS), f"--log {log} --seq-len 64")
        self.assert_fields(run, {"samples": 1000, "epochs": 2})

    def import_logged(self, name: str, *rows: str) -> Run:
        rows = ("bf16=True", "gradient_checkpointing=True", "per_device_train_batch_size=2", *rows)
        log = self.write("train.log", f"Training/evaluation parameters {name}(\n" + ",\n".join(rows) + ",\n)\n")
        return self.run_import(log, "--model gpt2 --seq-len 64 --gpus 1")

    def test_logged_arguments_count_like_saved_ones(self) -> None:
        self.assert_fields(self.import_logged("SFTConfig", "loss_type=chunked_nll", "packing_strategy=bfd"),
                           {"loss": "chunked_nll"})
        # TRL had no packing_strategy while it concatenated the samples.
        for rows, batching in ((["packing_strategy=ffd"], "packed"), (["packing_strategy=wrapped"], "concatenated"),
                               ([], "concatenated")):
            self.assert_fields(self.import_logged("SFTConfig", "packing=True", *rows), {"batching": batching})
        self.assert_fields(self.import_logged("SFTConfig", "gradient_checkpointing_kwargs={'every_n_layers': 2}",
                                              "parallelism_config={'tp_size': 1, 'cp_size': 1}"),
                           {"recompute": "every 2"})
        self.assert_rejected(self.import_logged("SFTConfig", "parallelism_config={'cp_size': 4}"), 6, "cp_size")

    def test_the_class_of_logged_arguments_states_the_method(self) -> None:
        self.assert_fields(self.import_logged("DPOConfig", "precompute_ref_log_probs=True"),
                           {"objective": "dpo", "reference": "precomputed"})
        for method in ("CPO", "GKD"):
            self.assert_rejected(self.import_logged(method + "Config"), 6, method.lower())

    def test_each_message_of_torchtitan_counts(self) -> None:
        def log(message: str) -> pathlib.Path:
            return self.write("titan.log", "".join(f"[titan] - INFO - {line}\n" for line in (
                "Building 1-D device mesh with ['dp_shard'], [8]", "Building llama3 8B", message, message,
                "Trainer is initialized with local batch size 1, global batch size 8, sequence length 512, total")))
        self.assert_fields(self.stepcast("import", "auto", log("Converted Linear layers to MXFP8Linear"),
                                         "--topology", "b200"), {"precision": "mxfp8"})
        self.assert_rejected(self.run_import(log("Converted Linear layers to NVFP4Linear")), 6, "nvfp4")
        toml = self.write("run.toml", '[model]\nname = "llama3"\nflavor = "8B"\n'
                                      '[training]\nlocal_batch_size = 1\nseq_len = 512\n')
        self.assert_rejected(self.run_import(toml, f"--log {log('Swapped to MXLinear layers')}"), 3, "fp8 in the log")
        toml.write_text(toml.read_text() + '[activation_checkpoint]\nmode = "full"\n')
        file = log("Applied selective activation checkpointing to the model")
        file.write_text(file.read_text() + "".join(
            f"[titan] - INFO - step: {step} loss: 6.3 memory: 40.00GiB(50.00%) tps: 1,000\n" for step in range(1, 30)))
        self.assertIn("only with selective_ac_option = 1", self.run_import(toml, f"--log {file}").stderr)

    def test_memory_tracker_casts_doubt_on_the_step_time(self) -> None:
        for metric, has_note in (("", False), (", 'before_init_mem_cpu': 1000", True)):
            log = self.write("train.log", f"{{'train_runtime': 10.0, 'train_steps_per_second': 0.5{metric}}}\n")
            run = self.run_import(self.write("adapter_config.json", self.ADAPTERS), f"--log {log} --seq-len 64")
            self.assertIn("a step takes", run.stderr)
            self.assertEqual("memory tracker" in run.stderr, has_note)


if __name__ == "__main__":
    unittest.main()
