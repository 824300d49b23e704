"""Trains with each kind of parallelism through `stepcast live`, and compares the losses with those of one rank.

This is the quick check of the first tier; tests/live/ compares the gradients of far more plans.
"""
import dataclasses
import json
import os
import subprocess
import unittest
from typing import Any

from gpu_plans import PLANS, Case

KINDS = ("DDP with buckets", "ZeRO-1 with an overlapped gather", "ZeRO-2", "FSDP", "HSDP", "parameter servers", "TP",
         "SP in a ring", "CP in a ring", "Ulysses", "1F1B", "interleaved", "ZB-V", "EP", "expert TP", "3D")
STEPS = 4
TOLERANCE = 2e-6  # Plans sum FP32 numbers in different orders.


def losses(scenario: dict[str, Any]) -> list[float]:
    # Adam would hide a gradient that is off by a constant factor, such as a sum instead of a mean.
    scenario["training"]["optimizer"] = "sgd"
    done = subprocess.run([os.environ["STEPCAST_BINARY"], "live", json.dumps(scenario), "--device", "cpu", "--json",
                           "--steps", str(STEPS), "--learning-rate", "0.1"], capture_output=True, text=True)
    if done.returncode != 0:
        raise AssertionError(done.stderr)
    return list(json.loads(done.stdout)["losses"])


def on_one_rank(case: Case) -> Case:
    """Returns the case with the same global batch and no parallelism."""
    plan = {key: value for key, value in case.plan.items() if key == "capacity_factor"}
    return dataclasses.replace(case, plan=plan, microbatches=case.microbatches * case.plan.get("dp", 1))


def distance(case: Case) -> float:
    pairs = zip(losses(case.scenario()), losses(on_one_rank(case).scenario()), strict=True)
    return max(abs(parallel / single - 1) for parallel, single in pairs)


class Parallelism(unittest.TestCase):
    def test_each_kind_has_the_losses_of_one_rank(self) -> None:
        for kind in KINDS:
            with self.subTest(kind):
                self.assertLess(distance(PLANS[kind]), TOLERANCE)

    def test_sites_that_skip_a_synchronization_have_other_losses(self) -> None:
        self.assertGreater(distance(PLANS["local SGD"]), 10 * TOLERANCE)


if __name__ == "__main__":
    unittest.main()
