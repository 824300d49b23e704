"""stepcast's own kernel times, given back as points or as a trace, leave its predictions unchanged.

STEPCAST_BINARY is the program under test.
"""
import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
STEPCAST = os.path.abspath(os.environ["STEPCAST_BINARY"])
SHIPPED = json.loads((ROOT / "topologies/calibrations/h100.json").read_text())
TRAINING = {"global_batch_size": 2, "seq_len": 4096, "precision": "bf16"}
JOB = {"model": "llama3.2-1b", "topology": "dgx-h100", "num_gpus": 1, "stack": "torchtitan",
       "plan": {"dp": 1, "micro_batch_size": 2, "recompute": "none"}, "training": TRAINING}
LIMITED = {"like": "torchtitan", "power_limit": "500 W"}
Event = dict[str, Any]


def gemm_dims(kernel: Event) -> list[int]:
    return [int(re.findall(rf"\b{name}=(\d+)", kernel["args"]["kernel"])[0]) for name in "mnk"]


def pytorch_trace(kernels: list[Event], pause_us: float) -> Event:
    """Returns three steps in which the CPU launches `kernels`, pauses while the GPU is busy, and waits for it."""
    step = max(kernel["ts"] + kernel["dur"] for kernel in kernels) + 100
    events: list[Event] = []

    def add(category: str, name: str, start: float, time: float, **arguments: object) -> None:
        events.append({"ph": "X", "cat": category, "name": name, "pid": 0, "tid": 7 if category == "kernel" else 1,
                       "ts": start, "dur": time, "args": arguments})

    for number in (1, 2, 3):
        at = begin = number * step
        add("user_annotation", f"ProfilerStep#{number}", begin, step)
        for kernel in kernels:
            name = "flash_fwd_kernel" if "attention" in kernel["name"] else "elementwise_kernel"
            if kernel["name"].startswith("gemm_"):
                m, n, k = gemm_dims(kernel)
                name = "nvjet_tst_128x256"
                if kernel["name"] != "gemm_forward":
                    add("cpu_op", "autograd::engine::evaluate_function: MmBackward0", at, 9)
                add("cpu_op", "aten::mm", at + 1, 7, **{
                    "Input Dims": [[m, k], [k, n]], "Input type": ["c10::BFloat16"] * 2,
                    "Input Strides": [[1, m] if kernel["name"] == "gemm_wgrad" else [k, 1], [n, 1]]})
            link = len(events)
            add("cuda_runtime", "cudaLaunchKernel", at + 3, 3, correlation=link)
            add("kernel", name, max(begin + kernel["ts"], at + 7), kernel["dur"], correlation=link, stream=7)
            at += 10
        at += pause_us
        add("cpu_op", "aten::item", at, begin + step - at - 40)
        add("cuda_runtime", "cudaStreamSynchronize", at + 2, begin + step - at - 45, correlation=len(events))
    return {"deviceProperties": [{"name": "NVIDIA H100 80GB HBM3"}], "traceEvents": events,
            "distributedInfo": {"rank": 0, "world_size": 1}}


class OwnTimes(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        self.job = JOB

    def answer(self, command: str, **fields: object) -> Any:
        (self.folder / "job.json").write_text(json.dumps({**self.job, **fields}))
        run = subprocess.run([STEPCAST, *command.split(), "job.json", "--json"], cwd=self.folder, text=True,
                             capture_output=True, check=False)
        self.assertEqual(run.returncode, 0, run.stderr)
        return json.loads(run.stdout)

    def kernels(self, stack: object) -> list[Event]:
        self.answer("predict --trace own.json", stack=stack)
        events = json.loads((self.folder / "own.json").read_text())["traceEvents"]
        return sorted((event for event in events if event.get("cat") == "kernel"), key=lambda event: event["ts"])

    def gemm_points(self, stack: object) -> list[Event]:
        gemms = {k["args"]["kernel"]: k for k in self.kernels(stack) if k["name"].startswith("gemm_")}
        return [{"kernel": k["name"], "dtype": "bf16", "dims": gemm_dims(k), "time": f"{k['dur']} us"}
                for k in gemms.values()]

    def assert_unchanged(self, original: object, **files: object) -> None:
        for length in (4096, 3072):
            job = {"stack": original, "training": {**TRAINING, "seq_len": length}}
            before, after = (self.answer("predict", **fields) for fields in (job, {**job, **files}))
            before, after = ({**report, **report["simulated"]} for report in (before, after))
            for key in ("step_time_s", "expected_step_time_s"):
                with self.subTest(stack=original, files=list(files), length=length, key=key):
                    self.assertAlmostEqual(after[key] / before[key], 1, delta=0.02)

    def test_gemm_times_of_a_benchmark_and_of_training(self) -> None:
        for condition, stack in (("sustained", {**LIMITED, "costs": {"gemm_efficiency": 1}}), ("training", LIMITED)):
            points = self.gemm_points(stack)
            profile = {**SHIPPED, "condition": condition, "points": points, "provenance": {"power_limit": "500 W"}}
            for original in (LIMITED, {**LIMITED, "power_limit": "700 W"}):
                self.assert_unchanged(original, device_profile=profile)

    def test_a_gpu_whose_published_runs_are_slower_than_simulated(self) -> None:
        self.job = {**JOB, "topology": "dgx-b200"}
        shipped = json.loads((ROOT / "topologies/calibrations/b200.json").read_text())
        points = self.gemm_points("torchtitan")
        self.assert_unchanged("torchtitan", device_profile={**shipped, "condition": "training", "points": points})

    def test_the_files_of_a_trace_alone_and_together(self) -> None:
        for stack, pause_us in (("torchtitan", 0), (LIMITED, 100e3)):
            (self.folder / "trace.json").write_text(json.dumps(pytorch_trace(self.kernels(stack), pause_us)))
            self.answer("diagnose trace.json --write-profile gpu.json --write-stack stack.json --scenario", stack=stack)
            self.assert_unchanged(stack, device_profile="./gpu.json")
            self.assert_unchanged(stack, stack="./stack.json")
            self.assert_unchanged(stack, device_profile="./gpu.json", stack="./stack.json")

    def test_times_of_another_fp8_recipe_get_a_warning(self) -> None:
        for scaling, warns in (("per tensor", False), ("blockwise", True)):
            result = self.answer("predict", device_profile={**SHIPPED, "provenance": {"fp8_scaling": scaling}},
                                 training={**TRAINING, "precision": "fp8", "fp8_recipe": "current"})
            self.assertEqual("other_fp8_scaling" in [note["code"] for note in result["coded_notes"]], warns)


if __name__ == "__main__":
    unittest.main()
