"""Checks that known sizes, limits and biases are in the numbers or refused, and not only in a warning.

STEPCAST_BINARY is the program under test.
"""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest
from typing import Any

PROGRAM = os.environ["STEPCAST_BINARY"]
LLAMA = {"model_type": "llama", "hidden_size": 512, "intermediate_size": 1024, "num_attention_heads": 8,
         "num_hidden_layers": 2, "vocab_size": 1024}
OWN_CODE = {"auto_map": {"AutoModelForCausalLM": "modeling.Model"}}


class InAFolder(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def run_line(self, line: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([PROGRAM, *line.split()], cwd=self.folder, capture_output=True, text=True)

    def predicted(self, line: str) -> Any:
        done = self.run_line(f"predict {line} --json")
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)

    def seconds(self, line: str) -> float:
        return float(self.predicted(line)["simulated"]["step_time_s"])


class MemoryLimit(InAFolder):
    def test_the_allocators_fraction_limits_the_capacity(self) -> None:
        job = "--model qwen3-0.6b --topology h100 --gpus 1 --mbs 1 --seq-len 512"
        limit = "--set environment.PYTORCH_ALLOC_CONF=per_process_memory_fraction:"
        whole, half = (self.predicted(line)["memory_capacity_bytes"] for line in (job, f"{job} {limit}0.5"))
        self.assertTrue(0.5 < half / whole < 0.55, "The limit does not count the CUDA context.")
        both = f"{job} {limit}0.5 {limit.replace('ALLOC', 'CUDA_ALLOC')}0.5"
        self.assertEqual(self.predicted(both)["memory_capacity_bytes"], half)
        hidden = f"{job} {limit}0.5 --set environment.PYTORCH_CUDA_ALLOC_CONF=expandable_segments:True"
        self.assertEqual(self.predicted(hidden)["memory_capacity_bytes"], whole, "PyTorch reads only one variable.")
        self.assertEqual(self.run_line(f"predict {job} {limit}0.05").returncode, 4)


class UnknownKeys(InAFolder):
    def job(self, keys: dict[str, Any]) -> str:
        (self.folder / "config.json").write_text(json.dumps(LLAMA | keys))
        return "--model config.json --topology h100 --gpus 1"

    def test_a_size_is_refused_until_it_is_removed(self) -> None:
        for key, value, others in (("routed_expert_count", 16, {}), ("n_loops", 4, OWN_CODE),
                                   ("adapter_dims", [64, 64], OWN_CODE), ("ffn_config", {"gated": True}, OWN_CODE)):
            done = self.run_line("predict " + self.job({key: value} | others))
            self.assertEqual((done.returncode, done.stdout), (6, ""), key)
            self.assertIn(key, done.stderr)
            self.assertEqual(self.predicted(self.job(others))["warnings"], [])

    def test_other_keys_widen_the_range(self) -> None:
        plain = self.predicted(self.job(OWN_CODE))
        for keys in {"n_loops": 4}, {"uses_gate": True} | OWN_CODE, {"image_embed_id": 9} | OWN_CODE:
            answer = self.predicted(self.job(keys))
            self.assertEqual(answer["simulated"]["step_time_s"], plain["simulated"]["step_time_s"])
            self.assertGreater(answer["step_time_high_s"], 1.05 * plain["step_time_high_s"])

    def test_a_block_size_is_not_a_count_of_weights(self) -> None:
        self.assertEqual(len(self.predicted(self.job({"attn_res_block_size": 12} | OWN_CODE))["warnings"]), 1)


class Sweeps(InAFolder):
    def test_a_plan_that_cannot_start_wins_only_among_its_like(self) -> None:
        self.predicted("--model llama3-8b --topology h100 --gpus 16 --stack megatron-core --pp 4 --tp 1 -o job.json")
        for schedules, winner in ("zb_h1,one_f_one_b", "one_f_one_b"), ("zb_h1,gpipe", "zb_h1"):
            done = self.run_line(f"tune job.json --vary plan.schedule={schedules}")
            self.assertTrue(done.stdout.startswith(f"Choose plan.schedule={winner}:"), done.stdout + done.stderr)


class Biases(InAFolder):
    def test_unfused_compression_launches_operators_for_each_replica(self) -> None:
        def loop_seconds(gpus: int) -> float:
            job = (f"--model gpt2-small --topology h100 --gpus {gpus} --stack pytorch-ddp --set plan.zero_stage=0 "
                   "--set plan.gradient_compression.method=top_k")
            return self.seconds(job) - self.seconds(f"{job} --set stack.traits.fused_compression=true")

        # GPT-2 has 148 tensors, each contribution takes 8 launches, and this stack's launch takes 10 us.
        self.assertAlmostEqual((loop_seconds(8) - loop_seconds(4)) / (148 * 4 * 8 * 10e-6), 1, delta=0.1)

    def test_only_adaptive_ethernet_loses_uplink_bandwidth_by_default(self) -> None:
        job = ("--model gpt2-small --topology h100 --gpus 32 --set topology.fabric.nodes_per_leaf=1 "
               "--set topology.fabric.oversubscription=8 --set topology.network_profile=")
        for profile, usual, other in ("nccl-roce", 0.888, 1), ("nccl-ib", 1, 0.888):
            stated = f"{job}{profile} --set topology.fabric.uplink_efficiency="
            self.assertEqual(self.seconds(job + profile), self.seconds(f"{stated}{usual}"))
            self.assertNotEqual(self.seconds(job + profile), self.seconds(f"{stated}{other}"))


if __name__ == "__main__":
    unittest.main()
