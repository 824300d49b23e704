"""A worse network never shortens a step: seeded fabrics of two and three levels, through `stepcast predict`.

STEPCAST_TRIALS and STEPCAST_SEED select other draws.
"""
import copy
import json
import os
import random
import subprocess
import unittest
from typing import Any, Iterator

from sweeps import sampled

TOLERANCE = 0.005
NODES = 16


def predicted(scenario: dict[str, Any], *options: str) -> Any:
    run = subprocess.run([os.environ["STEPCAST_BINARY"], "predict", json.dumps(scenario), "--json", "--ignore-memory",
                          *options],
                         capture_output=True, text=True, check=False)
    assert run.returncode == 0, f"{json.dumps(scenario)}: {run.stderr}"
    return json.loads(run.stdout)


def job_on(fabric: dict[str, Any], plan: dict[str, Any], model: Any = "llama3.2-1b") -> dict[str, Any]:
    return {"model": model, "stack": "megatron-core", "num_gpus": 8 * NODES, "plan": plan,
            "topology": {"name": "c", "like": "dgx-h100", "num_nodes": NODES, "fabric": fabric},
            "training": {"global_batch_size": 8 * NODES, "seq_len": 2048}}


def random_fault(draws: random.Random) -> dict[str, Any]:
    part: dict[str, Any] = draws.choice([{"leaf": draws.randrange(2), "uplinks": 1}, {"spine": 0},
                                         {"node": draws.randrange(2), "nic": draws.randrange(8)}])
    return {**part, "speed": draws.choice([0, 0, 0.5, 0.999])}


def random_job(draws: random.Random) -> dict[str, Any]:
    fabric: dict[str, Any] = {
        "kind": draws.choice(["fat_tree", "fat_tree", "rail_optimized"]),
        "routing": draws.choice(["sprayed", "hashed"]),
        "oversubscription": draws.choice([1, 1, 1.5, 2]), "queue_pairs": draws.choice([1, 1, 4]),
        "planes": draws.choice([1, 1, 2])}
    fabric["nodes_per_leaf"] = draws.choice([2, 4] if fabric["kind"] == "fat_tree" else [8])
    if fabric["kind"] == "fat_tree" and draws.random() < 0.6:
        fabric.update(leaves_per_pod=draws.choice([2, 3]), spine_oversubscription=draws.choice([1, 1, 2]))
    if draws.random() < 0.4:
        fabric["faults"] = [{"node": draws.randrange(2), "nic": draws.randrange(8)}]
    plan = {"tp": draws.choice([1, 2, 4, 8]), "pp": draws.choice([1, 1, 2, 4]), "zero_stage": draws.choice([0, 1]),
            "overlap_grad_reduce": draws.random() < 0.5}
    if plan["pp"] == 1 and draws.random() < 0.4:
        plan = {"tp": plan["tp"], "zero_stage": 3}
    elif draws.random() < 0.3:
        plan.update(ep=16, etp=1, sequence_parallel=plan["tp"] != 1, tp=min(plan["tp"], 4))
        return job_on(fabric, plan, {"like": "qwen3-30b-a3b", "num_layers": 4})
    return job_on(fabric, plan)


def worse_versions(job: dict[str, Any], draws: random.Random) -> Iterator[dict[str, Any]]:
    fabric = job["topology"]["fabric"]
    changes = [{"oversubscription": fabric["oversubscription"] * draws.choice([1.1, 1.4, 2, 4])},
               {"faults": [*fabric.get("faults", []), random_fault(draws)]},
               {"uplink_efficiency": draws.choice([0.95, 0.5])}]
    if "leaves_per_pod" in fabric:
        changes.append({"spine_oversubscription": fabric["spine_oversubscription"] * draws.choice([1.2, 2, 4])})
    for change in changes:
        worse = copy.deepcopy(job)
        worse["topology"]["fabric"].update(change)
        yield worse
    slower = copy.deepcopy(job)
    slower["topology"]["node"] = {"nic_bandwidth": draws.choice(["380 Gb/s", "200 Gb/s"])}
    yield slower


class Physics(unittest.TestCase):
    def test_fewer_cables_a_slower_part_or_another_fault_never_shorten_a_step(self) -> None:
        draws = random.Random(int(os.environ.get("STEPCAST_SEED", 75)))
        jobs = (random_job(draws) for _ in range(int(os.environ.get("STEPCAST_TRIALS", 90))))
        for job, versions in sampled((job, list(worse_versions(job, draws))) for job in jobs):
            before = predicted(job)
            for worse in versions:
                after = predicted(worse)
                for key in "step_time_s", "expected_step_time_s":
                    with self.subTest(key=key, plan=job["plan"], before=job["topology"]["fabric"],
                                      after=worse["topology"]):
                        slow, fast = ({**report, **report["simulated"]}[key] for report in (after, before))
                        self.assertGreater(slow / fast, 1 - TOLERANCE)

    def test_a_thinner_spine_of_a_small_pod_is_slower(self) -> None:
        fabric = {"kind": "fat_tree", "nodes_per_leaf": 4, "leaves_per_pod": 2, "routing": "hashed"}
        times = [predicted(job_on({**fabric, "oversubscription": ratio}, {"zero_stage": 3}))["simulated"]["step_time_s"]
                 for ratio in (1, 2, 4)]
        self.assertEqual(times, sorted(times))
        self.assertGreater(times[2], times[0])

    def test_a_slight_slowdown_moves_the_interval_slightly_and_both_forms_of_a_fault_agree(self) -> None:
        fabric = {"kind": "fat_tree", "nodes_per_leaf": 2, "oversubscription": 2, "routing": "hashed"}
        job = job_on(fabric, {"tp": 2, "pp": 2, "zero_stage": 1})
        failed = job_on({**fabric, "faults": [{"node": 1, "nic": 0}]}, job["plan"])
        for expected, slow in (predicted(job), "nic 1.0 = 1.001"), (predicted(failed), "nic 1.0 = failed"):
            answer = predicted(job, "--slow", slow)
            for key in "step_time_low_s", "expected_step_time_s", "step_time_high_s":
                self.assertAlmostEqual(answer[key] / expected[key], 1, delta=0.002, msg=f"{slow}: {key}")


if __name__ == "__main__":
    unittest.main()
