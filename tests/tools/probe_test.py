"""Tests `stepcast probe`, its run.sh and `--measured` on its folder. Scripts stand in for torchrun, ssh and nccl-tests.

STEPCAST_BINARY is the program under test.
"""
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import unittest
from typing import Any

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "oracles"))
import probe_accuracy

STEPCAST = os.environ["STEPCAST_BINARY"]
FSDP = {"model": "llama3-8b", "topology": "dgx-h100", "stack": "transformers", "plan": {"dp": 64, "zero_stage": 3},
        "training": {"global_batch_size": 64, "seq_len": 4096}}

# Rank 0 logs steps of the time in the first line of the file "steps", which it removes, or prints that line and fails.
TORCHRUN = r"""#!/bin/bash
echo "$NODE_RANK $MASTER_ADDR" >> started
[ "$NODE_RANK" = 0 ] || exit 0
time=$(head -n 1 steps)
sed -i 1d steps
case $time in [0-9]*) ;; *) echo "$time"; exit 1 ;; esac
for step in $(seq 15); do
  echo "{'step': $step, 'step_seconds': $time}"
  echo "{'loss': '7.7', 'grad_norm': '4.1', 'learning_rate': '1e-05', 'epoch': '0.5'}"
done
"""
REMOTE = '#!/bin/bash\necho "$1" >> remote\nshift\nexec "$@"\n'
# The collective of 16 ranks on two nodes takes 30 us, and 10 ps for each byte, as with NICs of 100 Gb/s.
MPIRUN = r"""#!/bin/bash
echo "$*" >> mpirun.arguments
echo "# nThread 1 nGpus 1 minBytes 8 maxBytes 4294967296 step: 2(factor) warmup iters: 5 iters: 20"
for rank in $(seq 0 15); do
  echo "#  Rank $rank Group 0 Pid 1 on node$((rank / 8)) device $((rank % 8)) [0x07] NVIDIA H100 80GB HBM3"
done
awk 'BEGIN { for (size = 1024; size < 2e9; size *= 4) {
  time = 30 + size / 1e5; rate = size / time / 1e3
  half = sprintf("%.2f %.2f %.2f 0", time, rate, rate * 15 / 16)
  printf "%d %d float none -1 %s %s\n", size, size / 64, half, half } }'
"""


class ProbeCase(unittest.TestCase):
    def setUp(self) -> None:
        temporary = tempfile.TemporaryDirectory()
        self.addCleanup(temporary.cleanup)
        self.work = pathlib.Path(temporary.name)
        self.folder = self.work / "my probes"
        (self.work / "bin").mkdir()
        self.install("torchrun", TORCHRUN)

    def install(self, name: str, text: str) -> None:
        (self.work / "bin" / name).write_text(text)
        (self.work / "bin" / name).chmod(0o755)

    def stepcast(self, *arguments: Any, code: int = 0) -> Any:
        words = [json.dumps(word) if isinstance(word, dict) else str(word) for word in arguments]
        result = subprocess.run([STEPCAST, *words], capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode, code, result.stderr)
        return result

    def predicted(self, *arguments: Any) -> Any:
        return json.loads(self.stepcast("predict", *arguments, "--json").stdout)

    def plan(self, target: Any, gpus: int) -> Any:
        return json.loads(self.stepcast("probe", target, "--gpus", gpus, "-o", self.folder, "--json").stdout)

    def probes(self) -> list[Any]:
        return [json.loads(file.read_text()) for file in sorted(self.folder.glob("probe-*.json"))]

    def run_script(self, steps: list[Any], **environment: str) -> Any:
        (self.work / "steps").write_text("".join(f"{step}\n" for step in steps))
        return subprocess.run([self.folder / "run.sh"], cwd=self.work, capture_output=True, text=True, check=False,
                              env={"PATH": f"{self.work}/bin:/usr/bin:/bin", **environment})

    def step_times(self, factor: float, *changes: str) -> list[float]:
        return [factor * self.predicted(probe, *changes)["simulated"]["step_time_s"] for probe in self.probes()]


class Choice(ProbeCase):
    def test_the_inner_level_of_context_parallelism_stays_ulysses(self) -> None:
        self.plan({"model": "llama3.2-1b", "topology": "dgx-h100", "stack": "megatron-core",
                   "plan": {"dp": 1, "cp": 12, "cp_exchange": "two_level", "cp_heads": 4},
                   "training": {"global_batch_size": 1, "seq_len": 24576}}, 6)
        self.assertIn("--cp-comm-type a2a ", (self.folder / "probe-1.sh").read_text())

    def test_probes_keep_the_layer_shapes_and_fit_the_gpus(self) -> None:
        plan = self.plan("llama3-70b-256xh100", 8)
        self.assertGreater(len(plan["probes"]), 1)
        # One probe may give up GPUs of the target's tensor parallelism, to measure its pipeline or its replicas.
        self.assertLessEqual(sum(probe["plan"]["tp"] != 8 for probe in self.probes()), 1)
        for probe in self.probes():
            model = probe["model"]
            self.assertEqual((model["hidden_size"], model["ffn_hidden_size"]), (8192, 28672))
            self.assertLessEqual(3 * model["num_layers"], 80)
            # The vocabulary of 128,256 shrinks with the 80 layers, in blocks of 1,024.
            self.assertAlmostEqual(model["vocab_size"], 128256 * model["num_layers"] / 80, delta=512)
            self.assertEqual(self.predicted(probe)["num_gpus"], 8)
        self.assertLess(plan["after"]["relative_sigma"], 0.7 * plan["before"]["relative_sigma"])

    def test_a_smaller_expert_group_keeps_the_experts_of_each_rank(self) -> None:
        self.plan("qwen3-30b-a3b-16xh100", 8)  # 128 experts on 16 ranks
        for probe in self.probes():
            self.assertEqual(probe["model"]["num_experts"], 8 * probe["plan"]["ep"])

    def test_one_node_names_the_network_and_what_a_second_adds(self) -> None:
        plan = self.plan(FSDP, 8)
        self.assertIn("the network between nodes", plan["unmeasured"][0])
        [two_nodes] = plan["with_more_gpus"]
        self.assertEqual(two_nodes["num_gpus"], 16)
        self.assertLess(two_nodes["relative_sigma"], 0.9 * plan["after"]["relative_sigma"])
        self.assertEqual(plan["tools"], ["device-profile", "nccl-all_reduce", "nccl-all_gather", "nccl-reduce_scatter"])

    def test_one_gpu_names_data_parallelism(self) -> None:
        self.assertIn("data parallelism (the probes have one replica)", self.plan(FSDP, 1)["unmeasured"])

    def test_a_layer_that_does_not_fit_is_an_error(self) -> None:
        long = ["--set", "training.seq_len=2097152"]
        error = self.stepcast("probe", FSDP, *long, "--gpus", 1, "-o", self.folder, code=4).stderr
        self.assertIn("give more GPUs with --probe-gpus", error)
        self.assertFalse(self.folder.exists())

    def test_a_folder_does_not_mix_two_plans(self) -> None:
        self.plan(FSDP, 8)
        self.plan(FSDP, 8)
        error = self.stepcast("probe", FSDP, "--gpus", 2, "-o", self.folder, code=2).stderr
        self.assertIn("choose a new folder", error)


class Script(ProbeCase):
    def test_its_logs_correct_the_prediction_and_narrow_it_as_announced(self) -> None:
        target = {**FSDP, "plan": {"dp": 8, "zero_stage": 3}, "training": {"global_batch_size": 8, "seq_len": 4096}}
        plan = self.plan(target, 8)
        error = self.stepcast("predict", target, "--measured", self.folder, code=3).stderr
        self.assertIn("holds no measured run", error)
        result = self.run_script(self.step_times(1.3))
        self.assertEqual(result.returncode, 0, result.stdout)
        self.assertIn("all_gather_perf is not on PATH", result.stdout)
        after = self.predicted(target, "--measured", self.folder)
        self.assertEqual(after["evidence"]["own_runs"], len(plan["probes"]))
        self.assertAlmostEqual(after["expected_step_time_s"] / after["simulated"]["step_time_s"], 1.3, delta=0.04)
        self.assertAlmostEqual(after["relative_sigma"] / plan["after"]["relative_sigma"], 1, delta=0.3)

    def test_it_survives_failures_and_resumes(self) -> None:
        self.plan(FSDP, 8)
        times = self.step_times(1)
        first = self.run_script(["torch.OutOfMemoryError: CUDA out of memory.", *["ImportError: flash_attn"] * 2,
                                 *times[2:]])
        self.assertIn("ImportError: flash_attn", first.stdout)
        self.assertEqual(first.returncode, 1)
        measured = (FSDP, "--measured", self.folder, "--ignore-memory")
        notes = self.stepcast("predict", *measured).stderr
        self.assertIn("probe-1.json: ran out of memory although it was predicted to fit", notes)
        self.assertIn("probe-2.json: failed", notes)
        second = self.run_script([times[1]])
        self.assertEqual((second.returncode, second.stdout.count(": running")), (0, 1), second.stdout)
        self.assertEqual(self.predicted(*measured)["evidence"]["own_runs"], len(times) - 1)
        # The probe needed at least all memory of its GPUs, and the larger target needs more.
        self.assertIn("does not fit", self.stepcast("predict", FSDP, "--measured", self.folder, code=4).stderr)

    def test_two_nodes_run_together_and_time_their_network(self) -> None:
        plan = self.plan(FSDP, 16)
        on_two_nodes = sum(probe["num_gpus"] == 16 for probe in plan["probes"])
        self.assertGreater(on_two_nodes, 0)
        for name, text in (("ssh", REMOTE), ("mpirun", MPIRUN), ("all_gather_perf", "")):
            self.install(name, text)
        slow = ["--set", "topology.node.nic_bandwidth=100 Gb/s"]
        self.assertEqual(self.run_script(self.step_times(1, *slow), HOSTS="one two").returncode, 0)
        self.assertEqual((self.work / "remote").read_text(), "two\n" * (1 + on_two_nodes))  # with the check
        self.assertEqual((self.work / "started").read_text().count("1 one\n"), on_two_nodes)
        self.assertIn("-np 16 -H one:8,two:8", (self.work / "mpirun.arguments").read_text())
        after = self.predicted(FSDP, "--measured", self.folder)
        self.assertGreater(after["simulated"]["step_time_s"], 1.03 * self.predicted(FSDP)["simulated"]["step_time_s"])
        self.assertAlmostEqual(after["expected_step_time_s"] / self.predicted(FSDP, *slow)["simulated"]["step_time_s"],
                               1, delta=0.1)
        elsewhere = {**FSDP, "topology": "aws-p5"}
        self.assertEqual(self.predicted(elsewhere, "--measured", self.folder)["simulated"]["step_time_s"],
                         self.predicted(elsewhere)["simulated"]["step_time_s"])

    def test_a_failed_benchmark_is_a_failure(self) -> None:
        self.plan(FSDP, 8)
        self.install("all_gather_perf", "#!/bin/bash\nexit 1\n")
        result = self.run_script(self.step_times(1))
        self.assertEqual((result.returncode, "Done" in result.stdout), (1, False), result.stdout)
        self.assertIn("nccl-all_gather.failed", self.stepcast("predict", FSDP, "--measured", self.folder).stderr)

    def test_one_host_cannot_run_a_probe_of_two(self) -> None:
        self.plan(FSDP, 16)
        result = self.run_script(self.step_times(1))
        self.assertEqual(result.returncode, 1)
        self.assertIn("needs 2 nodes", result.stdout)


class RealCluster(ProbeCase):
    # A login passes no environment.
    LOGIN = '#!/bin/bash\nshift\nexec env -i PATH=/usr/bin:/bin "$@"\n'

    def test_a_node_is_checked_before_the_first_probe(self) -> None:
        self.plan("llama3-70b-256xh100", 8)
        # Without its site packages, this interpreter has no PyTorch.
        self.install("bare-python", f'#!/bin/bash\nexec {sys.executable} -S -E "$@"\n')
        self.install("torchrun", f"#!{self.work}/bin/bare-python\n")
        self.install("nvidia-smi", "#!/bin/bash\necho NVIDIA H100\n")
        result = self.run_script([])
        self.assertEqual((result.returncode, result.stdout.count(": running")), (1, 0))
        for words in ("has 1 of 8 GPUs", "pretrain_gpt.py is not in", "pip install torch transformer-engine",
                      "nvcr.io"):
            self.assertIn(words, result.stdout)
        # Debian's PyTorch has a torchrun among the system's programs.
        (self.work / "system").mkdir()
        for program in pathlib.Path("/usr/bin").iterdir():
            if program.name != "torchrun":
                (self.work / "system" / program.name).symlink_to(program)
        self.assertIn("torchrun is not on PATH", self.run_script([], PATH=str(self.work / "system")).stdout)

    def test_a_refused_login_starts_nothing(self) -> None:
        self.plan(FSDP, 16)
        self.install("ssh", "#!/bin/bash\necho Permission denied >&2\nexit 255\n")
        for hosts in ("one two", "one\ntwo", "one,two"):
            result = self.run_script([], HOSTS=hosts)
            self.assertEqual((result.returncode, result.stdout.count(": running")), (1, 0))
            self.assertIn("two: Permission denied", result.stdout)

    def test_the_gpu_is_recorded_and_a_folder_does_not_mix_two(self) -> None:
        self.plan(FSDP, 8)
        self.install("nvidia-smi", '#!/bin/bash\nfor gpu in {1..8}; do echo "$GPU"; done\n')
        self.assertEqual(self.run_script([1] * 6, GPU="NVIDIA H100 80GB HBM3").returncode, 0)
        self.assertIn("use a new folder", self.run_script([], GPU="NVIDIA B200").stdout)
        self.assertEqual((self.folder / "gpu.txt").read_text(), "NVIDIA H100 80GB HBM3\n")

    def test_a_probe_that_fails_once_is_measured(self) -> None:
        self.plan(FSDP, 8)
        result = self.run_script(["DistNetworkError: address already in use", *[1] * 6])
        self.assertEqual((result.returncode, result.stdout.count("trying once more")), (0, 1), result.stdout)

    def test_all_nodes_get_the_settings(self) -> None:
        self.plan(FSDP, 16)
        show = 'echo "$NCCL_IB_HCA,$FI_PROVIDER,$NVTE_FUSED_ATTN,$CUDA_VISIBLE_DEVICES,$MINE,$SECRET"'
        for name, text in (("ssh", self.LOGIN), ("torchrun", f'#!/bin/bash\n[ $NODE_RANK = 0 ] || {show} > second\n'),
                           ("mpirun", '#!/bin/bash\nshift 4\nexec env -i PATH=/usr/bin:/bin "$@"\n'),
                           ("all_gather_perf", f"#!/bin/bash\n{show}\n")):
            self.install(name, text)
        self.run_script([], HOSTS="one two", NCCL_IB_HCA="=a b", FI_PROVIDER="efa", NVTE_FUSED_ATTN="1",
                        CUDA_VISIBLE_DEVICES="0", MINE="x", FORWARD="MINE", SECRET="y")
        for file in (self.work / "second", self.folder / "nccl-all_gather.log"):
            self.assertEqual(file.read_text(), "=a b,efa,1,0,x,\n")

    def test_a_failed_node_stops_the_other_and_is_shown(self) -> None:
        self.plan(FSDP, 16)
        self.install("ssh", self.LOGIN)
        self.install("torchrun", '#!/bin/bash\n[[ $* == *"--nnodes 2"* ]] || exit 0\n'
                                 '[ $NODE_RANK != $STEPCAST_BAD ] || { echo "OSError: no NIC"; exit 1; }\nsleep 100\n')
        for rank, host in enumerate(("one", "two")):
            start = time.monotonic()
            result = self.run_script([], HOSTS="one two", STEPCAST_BAD=str(rank))
            self.assertLess(time.monotonic() - start, 90)
            self.assertIn(f"on {host}:\n    OSError: no NIC", result.stdout)

    def test_megatron_before_core_0_18_gets_the_same_vocabulary_without_the_newer_flag(self) -> None:
        self.plan("llama3-70b-256xh100", 8)
        (self.work / "megatron" / "training").mkdir(parents=True)
        self.install("torchrun", '#!/bin/bash\necho "$*"\n')
        self.run_script([])
        command = (self.folder / "probe-1.log").read_text()
        self.assertIn(f"NullTokenizer --vocab-size {self.probes()[0]['model']['vocab_size'] - 1} ", command)
        self.assertNotIn("eod-id", command)


class Accuracy(ProbeCase):
    def test_a_network_that_is_twenty_times_as_slow_is_recognized(self) -> None:
        slow = ["--set", "topology.node.nic_bandwidth=20 Gb/s"]
        self.plan(FSDP, 16)
        for number, probe in enumerate(self.probes(), 1):
            probe_accuracy.write_measured(self.folder / f"probe-{number}.json", probe,
                                          self.predicted(probe, *slow)["simulated"]["step_time_s"])
        after = self.predicted(FSDP, "--measured", self.folder)
        real = self.predicted(FSDP, *slow)["simulated"]["step_time_s"]
        self.assertAlmostEqual(after["expected_step_time_s"] / real, 1, delta=0.15)
        factors = {part["name"]: part["factor"] for part in after["evidence"]["unknowns"]}
        self.assertGreater(factors["network"], 3)
        self.assertAlmostEqual(factors["kernels"], 1, delta=0.15)

    def test_on_cpus_the_overhead_of_small_probes_does_not_carry_over(self) -> None:
        def with_overhead(scenario: dict[str, Any]) -> float:
            predicted = self.predicted(scenario)
            return float(predicted["simulated"]["step_time_s"] * (1 + 4 * predicted["evidence"]["cpu_load"]))
        target = probe_accuracy.cpu_job(320, "ddp", micro_batch=3, steps=2)
        self.plan(target, 2)
        for number, probe in enumerate(self.probes(), 1):
            probe_accuracy.write_measured(self.folder / f"probe-{number}.json", probe, with_overhead(probe))
        after = self.predicted(target, "--measured", self.folder)
        self.assertAlmostEqual(after["expected_step_time_s"] / with_overhead(target), 1, delta=0.05)

    def test_two_nodes_predict_512_gpus_of_a_cluster_with_hidden_constants(self) -> None:
        figures = probe_accuracy.summary(
            probe_accuracy.simulated_outcomes(probe_accuracy.Stepcast(STEPCAST), self.work, draws=2, seed=1))
        self.assertLess(figures["median_error"], 0.05)
        self.assertGreater(figures["median_error_before"], 0.07)
        self.assertGreaterEqual(figures["inside"], 0.8 * figures["targets"])


if __name__ == "__main__":
    unittest.main()
