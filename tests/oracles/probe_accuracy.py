#!/usr/bin/env python3
"""Measures the loop of `stepcast probe` and `predict --measured` (sim/apps/judge/probe/README.md).

simulated  The cluster is a simulation with hidden random constants. Probes on two nodes predict 512 GPUs.
cpu        The cluster is this machine, which must be idle. The probes and then the targets train under
           Transformers, whose environment must be on PATH. It takes about 25 minutes.
"""
import argparse
import dataclasses
import json
import math
import os
import pathlib
import random
import statistics
import subprocess
import tempfile
from typing import Any

Scenario = dict[str, Any]


def job(model: str, stack: str, batch: int, seq_len: int, topology: str = "dgx-h100", **plan: Any) -> Scenario:
    return {"model": model, "topology": topology, "num_gpus": 512, "stack": stack, "plan": plan,
            "training": {"global_batch_size": batch, "seq_len": seq_len}}


MEGATRON: dict[str, Any] = {"zero_stage": 1, "overlap_grad_reduce": True}
LARGE_JOBS = [
    job("llama3-8b", "torchtitan", 512, 8192, zero_stage=3),
    job("llama3-70b", "torchtitan", 512, 8192, zero_stage=3, recompute="full"),
    job("qwen3-8b", "torchtitan", 1024, 4096, "dgx-b200", zero_stage=3, micro_batch_size=2),
    job("llama3-70b", "megatron-core", 1024, 8192, tp=8, pp=4, sequence_parallel=True, **MEGATRON),
    job("llama3-8b", "megatron-core", 1024, 4096, tp=2, sequence_parallel=True, **MEGATRON),
    job("llama2-13b", "megatron-core", 2048, 4096, "dgx-a100-80g", tp=2, pp=2, sequence_parallel=True, **MEGATRON),
    job("qwen3-30b-a3b", "megatron-core", 2048, 4096, ep=8, pp=2, **MEGATRON),
    job("mixtral-8x7b", "megatron-core", 2048, 4096, ep=8, pp=4, **MEGATRON),
]
# The measured steps of a simulated probe vary by this much.
STEP_NOISE = 0.01


@dataclasses.dataclass
class Outcome:
    name: str
    before: Any  # the output of predict --json
    after: Any  # the same with --measured
    real_s: float = 0
    repeat_error: float = 0  # how far one real run is from another of the same target

    def error(self, prediction: Any) -> float:
        return float(prediction["expected_step_time_s"] / self.real_s - 1)

    def is_inside(self) -> bool:
        return bool(self.after["step_time_low_s"] <= self.real_s <= self.after["step_time_high_s"])


class Stepcast:
    def __init__(self, program: str) -> None:
        self.program = os.path.abspath(program)

    def text(self, *arguments: Any) -> str:
        words = [json.dumps(word) if isinstance(word, dict) else str(word) for word in arguments]
        return subprocess.run([self.program, *words], stdout=subprocess.PIPE, text=True, check=True).stdout

    def json(self, *arguments: Any) -> Any:
        return json.loads(self.text(*arguments, "--json"))


def write_measured(file: pathlib.Path, scenario: Scenario, seconds: float) -> None:
    file.write_text(json.dumps({**scenario, "measured": {"step_time": f"{seconds} s"}}))


def constants_and_sigmas(stepcast: Stepcast, folder: pathlib.Path, probe: Scenario) -> list[tuple[str, float, float]]:
    """Returns the constants that `stepcast fit` may move for a run on two nodes, with their priors."""
    file = folder / "prior.json"
    write_measured(file, probe, stepcast.json("predict", probe)["simulated"]["step_time_s"])
    names = [row["name"] for row in stepcast.json("fit", file, "--leave-out", "none")["parameters"]]
    if "stack.network_efficiency" not in names:
        names.append("stack.network_efficiency")
    rows = stepcast.json("fit", file, "--leave-out", "none", "--parameters", *names)["parameters"]
    return [(row["name"], row["before"], row["prior_relative_sigma"]) for row in rows]


def hidden_overrides(constants: list[tuple[str, float, float]], chance: random.Random) -> list[str]:
    overrides = []
    for name, center, sigma in constants:
        value = center * math.exp(chance.gauss(0, sigma))
        if name.endswith("efficiency"):
            value = min(value, max(center, 1.3))
        is_time = name.startswith(("stack.issue_", "stack.per_", "stack.ring_"))
        overrides += ["--set", f"{name}={value} s" if is_time else f"{name}={value}"]
    return overrides


def simulated_outcomes(stepcast: Stepcast, work: pathlib.Path, draws: int, seed: int) -> list[Outcome]:
    chance = random.Random(seed)
    outcomes = []
    for number, target in enumerate(LARGE_JOBS):
        folder = work / f"job-{number}"
        names = [probe["name"] for probe in stepcast.json("probe", target, "--gpus", 16, "-o", folder)["probes"]]
        probes = {name: json.loads((folder / f"{name}.json").read_text()) for name in names}
        constants = constants_and_sigmas(stepcast, work, probes[names[0]])
        before = stepcast.json("predict", target)
        for _ in range(draws):
            hidden = [*hidden_overrides(constants, chance), "--ignore-memory"]
            for name, probe in probes.items():
                seconds = stepcast.json("predict", probe, *hidden)["simulated"]["step_time_s"]
                write_measured(folder / f"{name}.json", probe, seconds * math.exp(chance.gauss(0, STEP_NOISE)))
            outcomes.append(Outcome(f"{target['model']} on {target['stack']}", before,
                                    stepcast.json("predict", target, "--measured", folder),
                                    stepcast.json("predict", target, *hidden)["simulated"]["step_time_s"]))
    return outcomes


def cpu_job(hidden_size: int, kind: str, layers: int = 9, micro_batch: int = 2, steps: int = 1,
            seq_len: int = 128) -> Scenario:
    ranks = 2 if kind in ("ddp", "fsdp") else 1
    lora = {"adapters": {"rank": 16, "targets": "all_linear"}} if kind == "lora" else {}
    return {"model": {"model_type": "llama", "num_hidden_layers": layers, "hidden_size": hidden_size,
                      "intermediate_size": 3 * hidden_size, "num_attention_heads": hidden_size // 64,
                      "vocab_size": 6144},
            "topology": "cpu-2", "stack": "transformers",
            "plan": {"dp": ranks, "micro_batch_size": micro_batch, "zero_stage": 3 if kind == "fsdp" else 0},
            "training": {"global_batch_size": ranks * micro_batch * steps, "seq_len": seq_len, "precision": "fp32",
                         **lora}}


def trained_step_time(stepcast: Stepcast, target: Scenario, folder: pathlib.Path) -> float:
    folder.mkdir()
    (folder / "run.json").write_text(json.dumps(target))
    stepcast.text("export", "launch", target, "--steps", 30, "-o", folder / "run.sh")
    with open(folder / "run.log", "w") as log:
        subprocess.run(["bash", folder / "run.sh"], stdout=log, stderr=log, check=True, cwd=folder)
    run = stepcast.json("predict", target, "--measured", folder)["evidence"]["nearest_run"]
    tokens = target["training"]["global_batch_size"] * target["training"]["seq_len"]
    return float(tokens / run["num_gpus"] / run["tokens_per_gpu_per_s"])


def cpu_outcomes(stepcast: Stepcast, work: pathlib.Path, hidden_size: int, kinds: list[str]) -> list[Outcome]:
    """Probes one job of each kind, predicts it and two other jobs, and only then trains these twice."""
    path = os.path.dirname(stepcast.program) + os.pathsep + os.environ["PATH"]
    variations: dict[str, dict[str, int]] = {
        "as probed": {}, "batch 3 x 2": {"micro_batch": 3, "steps": 2},
        "12 layers, 1 x 384": {"layers": 12, "micro_batch": 1, "seq_len": 384}}
    outcomes = []
    for kind in kinds:
        folder = work / kind
        stepcast.text("probe", cpu_job(hidden_size, kind), "-o", folder)
        subprocess.run([folder / "run.sh"], check=True, cwd=work, env={**os.environ, "PATH": path})
        targets = [cpu_job(hidden_size, kind, **changes) for changes in variations.values()]
        predicted = [Outcome(f"{kind}, {name}", stepcast.json("predict", target),
                             stepcast.json("predict", target, "--measured", folder))
                     for name, target in zip(variations, targets)]
        # A shared machine changes its speed within a minute, so the other targets run in between.
        passes = [[trained_step_time(stepcast, target, work / f"{kind}-target-{number}{letter}")
                   for number, target in enumerate(targets)] for letter in "ab"]
        for outcome, first, second in zip(predicted, *passes):
            outcome.real_s = (first + second) / 2
            outcome.repeat_error = first / second - 1
        outcomes += predicted
    return outcomes


def summary(outcomes: list[Outcome]) -> dict[str, float]:
    return {"targets": len(outcomes),
            "median_error_before": statistics.median(abs(one.error(one.before)) for one in outcomes),
            "median_error": statistics.median(abs(one.error(one.after)) for one in outcomes),
            "median_repeat_error": statistics.median(abs(one.repeat_error) for one in outcomes),
            "inside": sum(one.is_inside() for one in outcomes),
            "median_half_width": statistics.median(
                (one.after["step_time_high_s"] - one.after["step_time_low_s"]) / 2 / one.after["expected_step_time_s"]
                for one in outcomes)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="the stepcast program")
    parser.add_argument("cluster", choices=["simulated", "cpu"])
    parser.add_argument("--draws", type=int, default=5, help="simulated clusters for each job")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--hidden-size", type=int, default=512, help="of the models on CPUs")
    parser.add_argument("--kinds", nargs="+", default=["single", "lora", "ddp", "fsdp"], help="of the jobs on CPUs")
    parser.add_argument("--keep", type=pathlib.Path, help="a folder in which the probes and logs stay")
    arguments = parser.parse_args()
    stepcast = Stepcast(arguments.program)
    with tempfile.TemporaryDirectory() as temporary:
        work = (arguments.keep or pathlib.Path(temporary)).resolve()
        work.mkdir(exist_ok=True)
        outcomes = (simulated_outcomes(stepcast, work, arguments.draws, arguments.seed)
                    if arguments.cluster == "simulated"
                    else cpu_outcomes(stepcast, work, arguments.hidden_size, arguments.kinds))
    for one in outcomes:
        print(f"{one.name:36} {one.real_s:8.3f} s  before {one.error(one.before):+6.1%}  "
              f"after {one.error(one.after):+6.1%}  {'inside' if one.is_inside() else 'OUTSIDE'}")
    print(json.dumps(summary(outcomes)))


if __name__ == "__main__":
    main()
