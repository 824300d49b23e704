"""Tests generic blocks and the lists of linear modules through the program. No test here needs PyTorch."""
import json
import os
import random
import subprocess
import unittest
from typing import Any

Json = dict[str, Any]
PLAIN: Json = {"name": "plain", "num_layers": 4, "hidden_size": 2048, "num_heads": 16, "num_kv_heads": 4,
               "ffn_hidden_size": 8192, "vocab_size": 4096, "activation": "swiglu", "norm": "rms_norm",
               "position_embedding": "rotary", "linear_bias": False}
# The same attention as a generic block. The remainder is its norm, RoPE and residual sum.
ATTENTION: Json = {
    "steps": [{"modules": {"q_proj": 2048, "k_proj": 512, "v_proj": 512}, "inputs": 2048, "split": "colwise"},
              {"kind": "attention", "num_heads": 16, "num_key_heads": 4, "key_head_dim": 128, "value_head_dim": 128},
              {"modules": {"o_proj": 2048}, "inputs": 2048, "split": "rowwise"}],
    "parameters": 2048, "kernels": 3, "saved_bytes": 2 * (2048 + 3072), "moved_bytes": 2 * (5 * 2048 + 2 * 2560)}
JOB = "--topology h100 --mbs 1 --global-batch-size 8 --ignore-memory"


def generic(**block: Any) -> Json:
    return PLAIN | {"blocks": {"mixer": ATTENTION | block}, "layers": [{"attention": False, "blocks": ["mixer"]}]}


def stepcast(command: str, model: Any, flags: str = "") -> subprocess.CompletedProcess[str]:
    flags += "" if "--seq-len" in flags else " --seq-len 4096"
    words = [*command.split(), "--model", model if isinstance(model, str) else json.dumps(model),
             *f"{JOB} {flags}".split()]
    return subprocess.run([os.environ["STEPCAST_BINARY"], *words], capture_output=True, text=True,
                          env=os.environ | {"STEPCAST_PYTHON": "false"})


class GenericBlocks(unittest.TestCase):
    def predicted(self, model: Any, flags: str) -> Any:
        done = stepcast("predict --json", model, flags)
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)

    def test_a_generic_block_agrees_with_the_hand_written_one(self) -> None:
        for flags in "--gpus 1", "--gpus 2 --tp 2", "--gpus 4 --pp 2 --recompute full", "--gpus 1 --precision fp8":
            with self.subTest(flags):
                own, known = self.predicted(generic(), flags), self.predicted(PLAIN, flags)
                self.assertEqual(own["parameters"], known["parameters"])
                self.assertAlmostEqual(own["simulated"]["step_time_s"] / known["simulated"]["step_time_s"], 1,
                                       delta=0.05)
                self.assertAlmostEqual(own["peak_memory_bytes"] / known["peak_memory_bytes"], 1, delta=0.05)

    def test_plans_that_a_trace_does_not_support_are_refused_by_name(self) -> None:
        unsplit = [{key: value for key, value in step.items() if key != "split"} for step in ATTENTION["steps"]]
        for model, flags, reason in ((generic(steps=unsplit), "--tp 2", "no split for q_proj"),
                                     (generic(), "--cp 2", "mixes tokens"),
                                     (generic(passes_tensors=True), "--pp 2", "passes tensors"),
                                     (generic(masks_keys=True), "--seq-len 16384", "sparse attention")):
            done = stepcast("predict", model, f"--gpus 2 {flags}")
            self.assertEqual(done.returncode, 6, flags)
            self.assertIn(reason, " ".join(done.stderr.split()))

    def test_traced_scores_need_the_default_attention_of_transformers(self) -> None:
        linears = [step for step in ATTENTION["steps"] if "modules" in step]
        written = generic(steps=linears, pair_flops=1024, pair_saved_bytes=32, mixes_tokens=True)
        self.assertIn("transformers", stepcast("predict", written, "--gpus 1").stdout)
        flash = "--gpus 1 --stack transformers --set stack.attn_implementation=flash_attention"
        for model, code in (written, 6), (generic(masks_keys=True), 4):
            done = stepcast("predict", model, flash)
            self.assertEqual(done.returncode, code)
            self.assertIn("FlashAttention", done.stderr)

    def test_the_remainder_widens_the_range_of_a_fused_stack(self) -> None:
        def shares(stack: str) -> list[float]:
            notes = self.predicted(generic(moved_bytes=500_000), f"--gpus 1 --stack {stack}")["coded_notes"]
            return [float(note["fields"]["time_share"]) for note in notes if note["code"] == "generic_blocks"]
        self.assertEqual(shares("transformers"), [])
        # 500 kB at 3.35 TB/s take 149 ns. A layer has 155 MFLOP per token, which take 314 ns at half the peak.
        self.assertAlmostEqual(shares("megatron-core")[0], 149 / (149 + 314), delta=0.03)
        self.assertIn("adds an uncertainty of 3", " ".join(stepcast(
            "predict --verbose", generic(moved_bytes=500_000), "--gpus 1").stdout.split()))

    def test_adapters_cover_the_modules_of_transformers(self) -> None:
        # Rank 16 times the inputs and outputs of all linear modules that Transformers 5.17 builds.
        for model, count in ("gemma4-31b", 122_429_440), ("muse-glimmer-30b", 104_792_064):
            for method in "--lora", "--qlora":
                self.assertEqual(self.predicted(model, f"--gpus 1 {method}")["trainable_parameters"], count)
        renamed = PLAIN | {"modules": ["w_in=gate_up_proj"]}
        self.assertEqual(self.predicted(renamed, "--gpus 1 --lora --lora-target-modules w_in")["trainable_parameters"],
                         4 * 16 * (2048 + 2 * 8192))

    def test_sparse_attention_has_one_adapter_on_kv_b_proj(self) -> None:
        # Each of 78 layers projects 512 features to 64 heads of 192 + 256.
        answer = self.predicted("glm-5.2", "--gpus 1 --lora --lora-target-modules kv_b_proj")
        self.assertEqual(answer["trainable_parameters"], 78 * 16 * (512 + 64 * (192 + 256)))

    def test_the_names_of_dense_modules_select_no_experts(self) -> None:
        flags = "--gpus 1 --lora --lora-target-modules q_proj,k_proj,v_proj,out_proj,in_proj,w1,w2,w3"
        self.assertEqual(self.predicted("lfm2.5-8b-a1b", flags)["trainable_parameters"], 5_701_632)  # PEFT 0.18.1

    def test_adapters_on_the_indexer_alone_are_refused(self) -> None:
        done = stepcast("predict", "glm-5.2", "--gpus 1 --lora --lora-target-modules wq_b")
        self.assertEqual((done.returncode, "indexer" in done.stderr), (2, True))

    def test_a_scan_of_a_generic_block_needs_its_package(self) -> None:
        fused, plain = (self.predicted("jamba-v0.1", f"--gpus 1 --lora --recompute none {flag}")
                        for flag in ("", "--set stack.packages=mamba-ssm==none"))
        # Each of 28 scans saves 20 bytes for each of 16 states of 8192 channels.
        self.assertAlmostEqual((plain["peak_memory_bytes"] - fused["peak_memory_bytes"]) / (28 * 20 * 16 * 8192 * 4096),
                               1, delta=0.1)

    def test_seeded_jobs_of_all_kinds_of_blocks_are_answered_or_refused(self) -> None:
        models = "gemma4-e2b glm-5.3-flash lfm2.5-8b-a1b minimax-m3 mimo-v2-flash jamba-v0.1 glm-5.2 deepseek-v4-flash"
        options = ["--tp 2", "--tp 2 --set plan.sequence_parallel=false", "--pp 2", "--fsdp", "--lora", "--qlora",
                   "--recompute full", "--recompute selective", "--precision fp8", "--stack transformers", "--ep 2",
                   "--cp 2", "--set training.optimizer=muon", "--set plan.offload_activations=true"]
        draws = random.Random(os.environ.get("STEPCAST_SEED", 1))
        answered, trials = 0, int(os.environ.get("STEPCAST_TRIALS", 60))
        for _ in range(trials):
            model = {"like": draws.choice(models.split()), "num_layers": 8}
            flags = " ".join(draws.sample(options, draws.randint(1, 3)))
            done = stepcast("predict", model, f"--gpus 8 {flags}")
            with self.subTest(model["like"], flags=flags):
                self.assertIn(done.returncode, (0, 2, 3, 4, 6), done.stderr)
            answered += done.returncode == 0
        self.assertGreater(answered, trials / 3)

    def test_an_unknown_family_is_not_guessed_without_python(self) -> None:
        config = {"model_type": "llama9", "hidden_size": 64, "num_hidden_layers": 2, "num_attention_heads": 2,
                  "intermediate_size": 128, "vocab_size": 256}
        done = stepcast("predict", config, "--gpus 1")
        self.assertEqual(done.returncode, 6)
        self.assertIn("STEPCAST_PYTHON", done.stderr)


if __name__ == "__main__":
    unittest.main()
