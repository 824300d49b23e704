"""Plants faults in jobs with `stepcast predict --set`, and makes up what a user would then measure.

Nothing here comes from stepcast's table of causes. The severities, the spread of the steps and the
readings of nvidia-smi are this file's own assumptions. STEPCAST_BINARY is the program under test.
"""
import dataclasses
import functools
import json
import math
import os
import pathlib
import random
import subprocess
import tempfile
from typing import Any

STEPCAST = os.path.abspath(os.environ["STEPCAST_BINARY"])
Json = dict[str, Any]


def run(*arguments: str, folder: pathlib.Path | None = None) -> subprocess.CompletedProcess[str]:
    return subprocess.run([STEPCAST, *arguments], cwd=folder, capture_output=True, text=True)


@functools.cache
def predicted(scenario: str, *options: str) -> Json | None:
    """Returns the prediction of a scenario's text, or None if the job cannot run."""
    with tempfile.TemporaryDirectory() as folder:
        file = pathlib.Path(folder, "job.json")
        file.write_text(scenario)
        result = run("predict", str(file), "--json", *options)
    assert result.returncode in (0, 4, 6), result.stderr
    return None if result.returncode else dict(json.loads(result.stdout))


def settings(*assignments: str) -> list[str]:
    return [word for assignment in assignments for word in ("--set", assignment)]


@dataclasses.dataclass
class Fault:
    cause: str
    options: list[str]
    network: list[str] = dataclasses.field(default_factory=list)  # The same for `stepcast collective`.
    straggler: float = 1
    power: float = 1  # The power limit, as a share of the rated power.
    starving: float = 1  # The loader's time, over the step time without it.


def part_of(report: Json, group: str, *names: str) -> float:
    return float(sum(part["time_s"] for part in report[group] if not names or part["name"] in names))


def nccl_tests_log(gpus: int, busbw: float, network: str) -> str:
    size, algbw = 1 << 30, busbw * gpus / (2 * gpus - 2)
    figures = f"{size / algbw * 1e6:.1f} {algbw / 1e9:.2f} {busbw / 1e9:.2f} 0"
    return "\n".join([
        f"# nThread 1 nGpus 1 minBytes {size} maxBytes {size} step: 2(factor)",
        *(f"#  Rank {rank} Group 0 Pid {rank} on node{rank // 8} device {rank % 8} [0x07] GPU" for rank in range(gpus)),
        f"node0:1:1 [0] NCCL INFO Using network {network}",
        "# size count type redop root time algbw busbw #wrong time algbw busbw #wrong",
        f"{size} {size // 4} float sum -1 {figures} {figures}", ""])


class FaultyJob:
    """A real run of `scenario`: the simulation with a fault, times errors as large as stepcast's own."""

    def __init__(self, scenario: Json, watts: float, fault: Fault, draws: random.Random) -> None:
        self.text, self.watts, self.fault, self.draws = json.dumps(scenario), watts, fault, draws
        healthy, faulty = predicted(self.text), predicted(self.text, *fault.options)
        assert healthy
        self.healthy, self.faulty, self.can_run = healthy, faulty or healthy, faulty is not None
        self.gpus: int = healthy["num_gpus"]
        # The sigmas of the parts are those of sim/evidence/data/scales.json. An overall error brings the
        # total to the prediction's sigma, and has the longer upper tail of its interval.
        sigmas = {"gemm": 0.06, "attention": 0.11, "other": 0.18, "communication": 0.27, "cpu": 0.22}
        of_parts = sum((sigmas[name] * time / healthy["simulated"]["step_time_s"]) ** 2
                       for name, time in self.simulated_parts(healthy).items())
        score = draws.gauss(0, 1)
        score += 0.9 * max(score - 0.674, 0)
        overall = math.exp(score * math.sqrt(max(healthy["relative_sigma"] ** 2 - of_parts, 0)))
        overall *= healthy["expected_step_time_s"] / healthy["simulated"]["step_time_s"]
        self.errors = {name: overall * self.noise(sigma) for name, sigma in sigmas.items()}
        self.link_error = self.errors["communication"] / overall
        self.memory_error = self.noise(0.08)
        self.parts = self.real_parts(self.faulty)
        self.busy = sum(self.parts.values())
        self.step = self.busy * fault.starving

    def noise(self, sigma: float) -> float:
        return self.draws.lognormvariate(0, sigma)

    @staticmethod
    def simulated_parts(report: Json) -> dict[str, float]:
        gemm, attention = part_of(report, "compute", "gemm", "convolution"), part_of(report, "compute", "attention")
        cpu = part_of(report, "idle", "waiting for the CPU")
        return {"gemm": gemm, "attention": attention, "other": part_of(report, "compute") - gemm - attention,
                "communication": part_of(report, "idle") - cpu, "cpu": cpu}

    def real_parts(self, report: Json) -> dict[str, float]:
        return {name: time * self.errors[name] for name, time in self.simulated_parts(report).items()}

    def effect(self) -> float:
        return self.step / sum(self.real_parts(self.healthy).values())

    def measured(self, has_spread: bool, has_memory: bool) -> Json:
        """Returns the `measured` of a scenario."""
        figures: Json = {"step_time": f"{self.step:.6f} s"}
        if has_spread:
            widest = {"data_loader": 0.4, "cpu": 0.1, "tcp": 0.1}.get(self.fault.cause, 0.04)
            half = math.hypot(self.draws.uniform(0.005, widest), 0.1 if "lengths" in self.text else 0)
            figures |= {"steps": 100, "step_time_p10": f"{self.step / (1 + half):.6f} s",
                        "step_time_p90": f"{self.step * (1 + half):.6f} s"}
        if has_memory:
            size = min(self.faulty["peak_memory_bytes"] * self.memory_error, self.faulty["memory_capacity_bytes"])
            figures |= {"peak_memory": f"{size:.0f} B", "memory_kind": "allocated"}
        return figures

    def measure(self, suggestion: Json, folder: pathlib.Path) -> str:
        """Makes the suggested measurement, and returns the value of --measured that hands it back."""
        code: str = suggestion["code"]
        name: str = suggestion["argument"].split("=")[0]
        if code in ("nvidia_smi", "trace"):
            (self.write_samples if code == "nvidia_smi" else self.write_traces)(folder / name)
            return name
        network = "Socket" if self.fault.cause == "tcp" else "IB"
        if code == "nccl_tests":
            (folder / name).write_text(nccl_tests_log(self.gpus, self.busbw(self.gpus), network))
            return name
        if code == "nccl_network":
            return f"{name}={network}"
        if code == "nccl_tests_in_node":
            return f"{name}={self.busbw(min(self.gpus, 8)) / 1e9:.3f}GB/s"
        if code == "samples_per_step":
            return f"{name}={self.faulty['global_batch_size']}"
        if code == "tokens_per_step":
            return f"{name}={self.faulty['simulated']['tokens_per_s'] * self.faulty['simulated']['step_time_s']:.0f}"
        if code == "synthetic_data":
            return f"{name}={self.busy * self.noise(0.02):.6f}s"
        return f"{name}={self.step_on({'one_node': 8, 'one_gpu': 1}[code]):.6f}s"

    def step_on(self, gpus: int) -> float:
        smaller = settings(f"plan.dp={self.faulty['dp'] * gpus // self.gpus}",
                           f"training.global_batch_size={self.faulty['global_batch_size'] * gpus // self.gpus}")
        has_fault = self.fault.straggler == 1 or self.draws.random() < gpus / self.gpus
        report = predicted(self.text, *(self.fault.options if has_fault else []), *smaller)
        assert report
        busy = sum(self.real_parts(report).values()) * self.noise(0.05)
        return max(busy, self.step) if self.fault.starving > 1 else busy

    def busbw(self, gpus: int, size: int = 1 << 30) -> float:
        result = run("collective", self.healthy["topology"], "--gpus", str(gpus), "--min", str(size),
                     "--max", str(size), "--json", *self.fault.network)
        seconds: float = json.loads(result.stdout)["results"][0]["time_us"] / 1e6
        return 2 * (gpus - 1) / gpus * size / seconds / self.link_error

    def write_samples(self, file: pathlib.Path) -> None:
        clock = 1980 * self.draws.uniform(0.82, 1)
        if self.fault.power < 1:
            clock *= self.simulated_parts(self.healthy)["gemm"] / self.simulated_parts(self.faulty)["gemm"]
        utilized = (self.busy - self.parts["cpu"]) / self.step
        computing = utilized - self.parts["communication"] / self.step
        watts = self.watts * min((0.15 + 0.1 * utilized + 0.7 * computing) * self.noise(0.1), self.fault.power)
        size = min(self.faulty["reserved_memory_bytes"] * self.memory_error, self.faulty["memory_capacity_bytes"])
        lines = ["uuid, clocks.current.sm [MHz], clocks.max.sm [MHz], power.draw [W], utilization.gpu [%], "
                 "memory.used [MiB]"]
        for gpu in list(range(self.gpus)) * 5:
            own = min(clock * self.noise(0.02), 1980) / (self.fault.straggler if gpu == 0 else 1)
            lines.append(f"GPU-{gpu}, {own:.0f} MHz, 1980 MHz, {watts:.2f} W, "
                         f"{min(100 * utilized * self.noise(0.05), 100):.0f} %, {size / 2**20:.0f} MiB")
        file.write_text("\n".join(lines) + "\n")

    def write_traces(self, folder: pathlib.Path) -> None:
        """Writes one step per rank, with one kernel per class and an all-reduce of the exposed length."""
        folder.mkdir()
        slow, parts = self.fault.straggler, self.parts
        is_unfused = "stack.attention=unfused" in self.fault.options
        usual = self.gpus / (self.gpus - 1 + slow)
        kernels = [("sm90_gemm", parts["gemm"]), ("batched_gemm" if is_unfused else "flash_fwd", parts["attention"]),
                   ("elementwise_kernel", parts["other"])]
        start = self.step - self.busy + parts["cpu"]
        last_arrival = start + slow * usual * sum(time for _, time in kernels)
        transfer = max(self.step - last_arrival, 0.003) if self.gpus > 1 else 0
        size = transfer * self.busbw(self.gpus) * self.gpus / (2 * self.gpus - 2) if self.gpus > 1 else 0
        end = last_arrival + transfer
        report = self.faulty
        flops = report["simulated"]["model_flops_per_gpu_per_s"] * report["simulated"]["step_time_s"] * self.noise(0.07)
        flops *= report["simulated"]["hardware_flops_utilization"] / report["simulated"]["model_flops_utilization"]
        side = round((flops * parts["gemm"] / (parts["gemm"] + 0.6 * parts["attention"]) / 2) ** (1 / 3))
        dtype = {"fp32": "float", "tf32": "float", "fp8": "c10::Float8_e4m3fn"}.get(report["precision"], "c10::Half")
        shapes = {"Input Dims": [[side, side]] * 2, "Input type": [dtype] * 2}

        def event(category: str, name: str, thread: int, begin: float, time: float, more: Json = {}) -> Json:
            return {"ph": "X", "cat": category, "name": name, "pid": 0, "tid": thread, "ts": 1e9 + 1e6 * begin,
                    "dur": 1e6 * time, "args": more}

        for rank in range(self.gpus) if self.gpus <= 64 else [1]:
            events = [event("user_annotation", "ProfilerStep#1", 1, 0, end),
                      event("user_annotation", "enumerate(DataLoader)#__next__", 1, 0, self.step - self.busy),
                      event("cpu_op", "aten::mm", 1, start - 8e-6, 7e-6, shapes)]
            now = start
            for number, (name, time) in enumerate(kernels, 1):
                time *= usual * (slow if rank == 0 else 1)
                events += [event("cuda_runtime", "cudaLaunchKernel", 1, now - 5e-6, 3e-6, {"correlation": number}),
                           event("kernel", name, 7, now, time, {"correlation": number})]
                now += time
            if self.gpus > 1:
                events.append(event("kernel", "ncclDevKernel_AllReduce", 20, now, end - now, {
                    "Collective name": "allreduce", "In msg nelems": round(size), "dtype": "Byte",
                    "Process Group Name": "0", "Process Group Ranks": str(list(range(self.gpus)))}))
            (folder / f"rank{rank}.json").write_text(json.dumps(
                {"distributedInfo": {"rank": rank, "world_size": self.gpus}, "traceEvents": events}))


def verdict(folder: pathlib.Path, scenario: Json, measured: Json, *more: str) -> Json:
    """Returns the first verdict on a run of `scenario`, given `more` values of --measured."""
    (folder / "job.json").write_text(json.dumps(scenario))
    (folder / "run.json").write_text(json.dumps({**scenario, "measured": measured}))
    result = run("predict", "job.json", "--json", *(f"--measured={value}" for value in ("run.json", *more)),
                 folder=folder)
    assert result.returncode in (0, 4), result.stderr
    return dict(json.loads(result.stdout)["verdicts"][0])


def codes(items: list[Json]) -> list[str]:
    return [item["code"] for item in items]


def likeliest(answer: Json) -> Json:
    """Returns the first cause of a verdict, or its `no_fault` if that is likelier."""
    causes: list[Json] = [cause for cause in [*answer["causes"], answer["no_fault"]] if cause]
    return max(causes, key=lambda cause: float(cause["chance"]))
