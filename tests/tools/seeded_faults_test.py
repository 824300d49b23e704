"""`predict --measured` names faults that are planted at random, despite errors as large as its own.

By default this runs a small sample. STEPCAST_FAULTS=60 runs the full count, which takes a few minutes,
and STEPCAST_FAULTS_SEED draws other faults. STEPCAST_BINARY is the program under test.
"""
import math
import os
import pathlib
import random
import tempfile
import unittest

from faulty_jobs import Fault, FaultyJob, Json, codes, likeliest, settings, verdict

COUNT = int(os.environ.get("STEPCAST_FAULTS", "12"))
SEED = int(os.environ.get("STEPCAST_FAULTS_SEED", "1"))
CAUSES = ["slow_nics", "tcp", "slow_rank", "clock_limit", "data_loader", "cpu", "attention_kernel", "precision",
          "lost_overlap", "batch"]
# Each cluster has its GPUs' rated power in W, and its NICs' rate in Gb/s.
CLUSTERS = {"dgx-h100": (700, 400), "h100-8x100": (700, 100), "a100-80g-4x100": (400, 100),
            "dgx-a100-80g": (400, 200), "l40s-8": (350, 0), "rtx4090-1": (450, 0)}


def job(model: str, topology: str, stack: str, plan: Json, batch: int, **training: object) -> Json:
    return {"model": model, "topology": topology, "stack": stack, "plan": plan,
            "training": {"global_batch_size": batch, **training}}


DDP = {"overlap_grad_reduce": True}
JOBS = [
    job("llama3-8b", "dgx-h100", "torchtitan", {"dp": 32, "zero_stage": 3}, 32, seq_len=4096),
    job("llama2-7b", "a100-80g-4x100", "torchtitan", {"dp": 16, "zero_stage": 3}, 32, seq_len=4096),
    job("llama3.2-3b", "h100-8x100", "torchtitan", {"dp": 64, "zero_stage": 3, "recompute": "full"}, 64, seq_len=8192),
    job("llama2-13b", "dgx-h100", "megatron-core", {"tp": 2, "pp": 2, "dp": 64, "zero_stage": 1, **DDP}, 512,
        seq_len=4096, precision="fp8"),
    job("qwen1.5-moe-a2.7b", "dgx-a100-80g", "megatron-core", {"dp": 16, "ep": 4, "zero_stage": 1, **DDP}, 32,
        seq_len=2048),
    job("gpt2-large", "a100-80g-4x100", "pytorch", {"dp": 32, "micro_batch_size": 4, **DDP}, 128, seq_len=1024),
    job("gpt2-medium", "l40s-8", "pytorch", {"dp": 4, "micro_batch_size": 8, **DDP}, 32, seq_len=1024),
    job("llama3.2-1b", "dgx-h100", "torchtitan", {"dp": 8, "zero_stage": 3, "micro_batch_size": 2}, 32, seq_len=2048),
    job("qwen2.5-1.5b", "rtx4090-1", "transformers", {"micro_batch_size": 2, "recompute": "full"}, 8, seq_len=2048,
        adapters={"rank": 16}),
    job("resnet-50", "dgx-a100-80g", "pytorch-images", {"dp": 8, "micro_batch_size": 128, **DDP}, 1024),
]


def planted(cause: str, scenario: Json, draws: random.Random) -> Fault | None:
    """Returns a fault of the kind `cause`, or None if the job cannot have one."""
    plan, training = scenario["plan"], scenario["training"]
    gpus = math.prod(plan.get(axis, 1) for axis in ("tp", "pp", "dp"))
    watts, gigabits = CLUSTERS[scenario["topology"]]
    if cause == "slow_nics" and gpus > 8:
        slower = settings(f"topology.node.nic_bandwidth={gigabits / draws.choice([2, 2, 4, 8])} Gb/s")
        return Fault(cause, slower, slower)
    if cause == "tcp" and gpus > 8:
        # Sockets deliver the square root of the line rate, and all NICs of a node share one host.
        shared = gigabits / (4 if "-4x" in scenario["topology"] else 8)
        nics = settings(draws.choice([f"topology.node.nic_bandwidth={shared} Gb/s", "topology.node.nics=1"]))
        return Fault(cause, settings("network_profile=nccl-tcp") + nics, ["--network-profile", "nccl-tcp", *nics])
    if cause == "slow_rank" and gpus > 1:
        factor = round(draws.uniform(1.2, 2.5), 1)
        return Fault(cause, ["--slow", f"gpu0={factor}"], straggler=factor)
    if cause == "clock_limit":
        share = draws.choice([0.3, 0.4, 0.5, 0.6])
        return Fault(cause, settings(f"stack.power_limit={share * watts:.0f} W"), power=share)
    if cause == "data_loader":
        return Fault(cause, [], starving=1.2 * 4 ** draws.random())
    if cause == "cpu":
        return Fault(cause, settings(f"topology.node.cpu_speed={draws.choice([0.5, 0.3, 0.2, 0.1])}"))
    if cause == "attention_kernel" and "seq_len" in training:
        return Fault(cause, settings("stack.attention=" + draws.choice(["unfused", "unfused", "efficient"])))
    if cause == "precision":
        return Fault(cause, settings("training.precision=" +
                                     ("bf16" if "precision" in training else draws.choice(["fp32", "tf32"]))))
    if cause == "lost_overlap" and gpus > 1:
        return Fault(cause, settings("plan.prefetch=0" if plan.get("zero_stage") == 3 else
                                     "plan.overlap_grad_reduce=false"))
    if cause == "batch":
        factor = draws.choice([0.5, 2, 2, 3, 4])
        microbatch = max(round(plan.get("micro_batch_size", 1) * draws.choice([1, factor])), 1)
        return Fault(cause, settings(f"training.global_batch_size={training['global_batch_size'] * factor:.0f}",
                                     f"plan.micro_batch_size={microbatch}"))
    return None


def run_outside_interval(draws: random.Random) -> tuple[Json, FaultyJob]:
    """Draws faults until one changes the step by 10 % or more, and the run is outside its interval."""
    while True:
        cause, fault = draws.choice(CAUSES), None
        while not fault:
            scenario = draws.choice(JOBS)
            fault = planted(cause, scenario, draws)
        real = FaultyJob(scenario, CLUSTERS[scenario["topology"]][0], fault, random.Random(draws.random()))
        is_slow = real.effect() >= 1.1 and real.step > real.healthy["step_time_high_s"]
        is_fast = real.effect() <= 0.9 and real.step < real.healthy["step_time_low_s"]
        if real.can_run and (is_slow or is_fast):
            return scenario, real


def least_count(usual_share: float) -> int:
    """Returns the lowest count that sampling error explains.

    The faults are drawn evenly, whereas the priors follow public reports. The first three therefore miss some.
    """
    return math.floor(usual_share * COUNT - 2.5 * math.sqrt(usual_share * (1 - usual_share) * COUNT))


class SeededFaults(unittest.TestCase):
    def test_the_true_cause_is_among_three_and_first_after_the_suggested_measurement(self) -> None:
        draws = random.Random(SEED)
        among_three = first = 0
        for _ in range(COUNT):
            scenario, real = run_outside_interval(draws)
            measured = real.measured(has_spread=draws.random() < 2 / 3, has_memory=draws.random() < 1 / 2)
            with tempfile.TemporaryDirectory() as name:
                folder = pathlib.Path(name)
                before = after = verdict(folder, scenario, measured)
                finding = real.measure(before["next_measurement"], folder) if before["next_measurement"] else ""
                if finding:
                    after = verdict(folder, scenario, measured, finding)
            leading, winner = codes(before["causes"])[:3], likeliest(after)["code"]
            among_three += real.fault.cause in leading
            first += real.fault.cause == winner
            print(f"{scenario['model']}, {real.fault.cause} x {real.effect():.2f}, run x "
                  f"{before['time']['ratio']:.2f}: {' '.join(leading)}; with {finding or 'nothing'}: {winner}")
        print(f"Of {COUNT} faults, {among_three} are among the first three, and {first} first after measuring.")
        self.assertGreaterEqual(among_three, least_count(0.8))
        self.assertGreaterEqual(first, least_count(0.85))


if __name__ == "__main__":
    unittest.main()
