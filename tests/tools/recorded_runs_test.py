"""Tests the import of runs from what they left behind: ms-swift's folder, Unsloth's log and Megatron-LM's tokenizer.

The inputs are made up, in the frameworks' formats. STEPCAST_BINARY is the program under test.
"""
import json
import pathlib
import unittest

from importing import Importing, Run

LLAMA_3_8B = ("torchrun --nproc_per_node 8 pretrain_gpt.py --num-layers 32 --hidden-size 4096 --ffn-hidden-size 14336 "
              "--num-attention-heads 32 --group-query-attention --num-query-groups 8 --swiglu --normalization RMSNorm "
              "--disable-bias-linear --position-embedding-type rope --untie-embeddings-and-output-weights --bf16 "
              "--seq-length 1024 --micro-batch-size 1 --tokenizer-type HuggingFaceTokenizer --tokenizer-model ")
# Llama 3 8B has 8,030,261,248 parameters. LoRA on all linear layers adds, for each unit of its rank,
# 32 * (2 * 8192 + 2 * 5120 + 3 * 18432) = 2,621,440.
LOADING = """Unsloth 2025.9.1: Fast Llama patching. Transformers: 4.56.0.
Bfloat16 = TRUE. FA [Xformers = None. FA2 = False]
Unsloth 2025.9.1 patched 32 layers with 32 QKV layers, 32 O layers and 32 MLP layers.
"""
BANNER = """Unsloth - 2x faster free finetuning | Num GPUs used = 1
Num examples = 1,200 | Num Epochs = 1 | Total steps = 40
Batch size per device = 3 | Gradient accumulation steps = 5
Data Parallel GPUs = 2 | Total batch size (3 x 5 x 2) = 30
Trainable parameters = 83,886,080 of 8,114,147,328 (1.03% trained)
"""
BANNER_OF_2024 = """Unsloth - 2x faster free finetuning | Num GPUs = 2
Num examples = 1,200 | Num Epochs = 1
Batch size per device = 3 | Gradient Accumulation steps = 5
Total batch size = 30 | Total steps = 40
Number of trainable parameters = 83,886,080
"""
BAR = "".join(f"\r{step * 100 // 40:3}%|##| {step}/40 [00:{2 * step:02}<00:30,  2.00s/it]" for step in range(30)) + "\n"
SWIFT = {"model": "Qwen/Qwen2.5-3B", "model_meta": "ModelMeta()", "train_type": "lora", "lora_rank": 4,
         "per_device_train_batch_size": 2, "gradient_accumulation_steps": 3, "gradient_checkpointing": True,
         "max_length": 4096, "torch_dtype": "bfloat16", "quant_method": "bnb", "quant_bits": 4, "fsdp": "",
         "deepspeed": {"zero_optimization": {"stage": 2}}, "global_world_size": 4, "vera_rank": 256}


class Vocabulary(Importing):
    def script(self, tokenizer: str, options: str = "") -> Run:
        return self.run_import(self.write("run.sh", LLAMA_3_8B + tokenizer), options)

    def test_the_tokenizer_names_the_vocabulary_and_the_sizes_name_the_model(self) -> None:
        for tokenizer, size, name in [("meta-llama/Meta-Llama-3-8B", 128256, "Llama 3 8B"),
                                      ("/models/Qwen2.5-7B/tokenizer.json", 152064, "8.225 B model")]:
            run = self.script(tokenizer)
            self.assertIn(f"a vocabulary of {size} tokens", run.stderr)
            model = json.loads(run.stdout)["model"]
            self.assertEqual((model["vocab_size"], model["name"]), (size, name))

    def test_a_derived_tokenizer_is_not_guessed(self) -> None:
        self.assert_rejected(self.script("Llama-3-8B-korean"), 3, "--set vocab-size=N")

    def test_the_log_takes_precedence(self) -> None:
        log = self.write("a.log", "------------------------ arguments ------------------------\n"
                                  "  num_layers .......... 32\n"
                                  "-------------------- end of arguments ---------------------\n"
                                  " > padded vocab (size: 140000) with 32 dummy tokens (new size: 140032)\n")
        self.assertIn('"vocab_size": 140000', self.script("Meta-Llama-3-8B", f"--log {log}").stdout)


class EchoedCommand(Importing):
    STEPS = "".join(f" iteration {step}/ 100 | elapsed time per iteration (ms): 900.0 |\n" for step in range(1, 6))
    WORDS = (LLAMA_3_8B + "Meta-Llama-3-8B --global-batch-size 8").split()

    def test_the_sentence_after_a_printed_list_is_no_argument(self) -> None:
        log = f"{self.STEPS}[ERROR] {['python', *self.WORDS[3:]]} exits with return code = -9\n"
        run = self.run_import(self.write("a.log", log), "--gpus 8")
        self.assertEqual(run.returncode, 0, run.stderr)
        self.assertNotIn("exits", run.stdout)

    def test_python_may_have_a_version(self) -> None:
        log = f"/bin/python3.10 -m torch.distributed.run --nnodes 2 {' '.join(self.WORDS[1:-1])} 16\n{self.STEPS}"
        self.assertIn('"num_gpus": 16', self.run_import(self.write("a.log", log), "").stdout)


class Unsloth(Importing):
    def log(self, text: str, options: str = "") -> Run:
        return self.run_import(self.write("train.log", text), options)

    def test_each_form_of_the_banner_describes_the_run(self) -> None:
        for banner in (BANNER, BANNER.replace(" of 8,114,147,328", "/8,000,000,000"), BANNER_OF_2024):
            run = self.log(LOADING + banner + BAR + LOADING.replace("32", "16"))
            self.assert_fields(run, {"model": "llama3-8b", "like": "unsloth", "num_gpus": 2, "micro_batch_size": 3,
                                     "global_batch_size": 30, "rank": 32, "samples": 1200, "precision": "bf16",
                                     "recompute": "full", "offload_activations": True, "optimizer": "adam_8bit"})
            self.assertIn("load_in_4bit=true", run.stderr)
            self.assertEqual(json.loads(run.stdout)["measured"]["step_time"], "2 s")

    def test_messages_replace_the_defaults(self) -> None:
        text = LOADING.replace("TRUE", "FALSE") + "Unsloth: Switching to 16bit LoRA.\nUnsloth: Padding-free enabled\n"
        self.assert_fields(self.log(text + BANNER),
                           {"base_weights": "unquantized", "batching": "padding_free", "precision": "fp16"})

    def test_an_ambiguous_model_is_asked_for(self) -> None:
        self.assert_rejected(self.log(BANNER_OF_2024 + BAR), 2, "--model")
        self.assertIn('"measured"', self.log(BANNER_OF_2024 + BAR, "--model mistral-7b").stdout)

    def test_other_runs_are_rejected(self) -> None:
        self.assert_rejected(self.log(LOADING + BANNER + BAR, "--model qwen3-8b"), 3, "layers is 32 in the log")
        self.assert_rejected(self.log(BANNER[:150]), 3, "cut off")
        self.assert_rejected(self.log(BANNER.replace("used = 1", "used = 2")), 3, "device_map")


class Swift(Importing):
    def output(self, version: int = 0, **changes: object) -> pathlib.Path:
        rows: list[object] = [
            {"loss": 1.5, "global_step/max_steps": f"{step}/100", "elapsed_time": f"{step // 20}m {step % 20 * 3}s",
             "memory(GiB)": 9.5, "train_speed(iter/s)": 0.333333} for step in range(5, 101, 5)]
        rows.append({"train_dataset": "400.2±90.4, min=50.0, max=900.0, size=2400"})
        folder = f"out/v{version}-20260101-120000"
        self.write(f"{folder}/logging.jsonl", "".join(json.dumps(row, ensure_ascii=False) + "\n" for row in rows))
        return self.write(f"{folder}/args.json", {**SWIFT, **changes}).parent

    def test_only_the_preset_of_fsdp_is_read(self) -> None:
        self.assert_fields(self.run_import(self.output(fsdp="full_shard auto_wrap", deepspeed=None)), {"zero_stage": 3})
        self.assert_rejected(self.run_import(self.output(fsdp="full_shard offload", deepspeed=None)), 6, "offload")

    def test_the_folder_describes_the_run(self) -> None:
        self.output(9, lora_rank=64)
        folder = self.output(10)
        for path in (folder, folder.parent, folder / "args.json", folder / "logging.jsonl"):
            self.assert_fields(self.run_import(path),
                               {"model": "qwen2.5-3b", "num_gpus": 4, "global_batch_size": 24, "rank": 4, "mean": 400,
                                "zero_stage": 2, "recompute": "full", "seq_len": 900, "samples": 2400})

    def test_unsupported_features_are_rejected(self) -> None:
        self.assert_rejected(self.run_import(self.output(use_dora=True)), 6, "DoRA")

    def test_a_measurement_survives_only_in_the_same_run(self) -> None:
        for options, survives in [("", True), ("--model qwen2.5-3b", True), ("--model qwen2.5-7b", False),
                                  ("--set gradient_checkpointing=false", False)]:
            scenario = json.loads(self.run_import(self.output(), options).stdout)
            self.assertEqual("step_time" in scenario.get("measured", {}), survives, options)


if __name__ == "__main__":
    unittest.main()
