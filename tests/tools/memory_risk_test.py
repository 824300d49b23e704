"""Tests the chance of running out of memory. STEPCAST_BINARY is the program.

With the argument --table, it prints the calibration in tools/manual/memory.md instead.
"""
import json
import os
import pathlib
import statistics
import subprocess
import sys
import unittest
from typing import Any

RUNS = pathlib.Path(__file__).resolve().parents[1] / "validation" / "runs"
JOB = ["--model", "llama3.2-1b", "--topology", "h100", "--gpus", "1", "--stack", "megatron-core", "--mbs", "2",
       "--global-batch-size", "2", "--recompute", "none"]


def stepcast(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([os.environ["STEPCAST_BINARY"], *words], capture_output=True, text=True)


def memory(*words: str) -> Any:
    run = stepcast("memory", *words, "--json")
    assert run.returncode == 0, run.stderr
    return json.loads(run.stdout)


def on_gpu_of(size: float) -> list[str]:
    return [*JOB, "--set", f"topology.device.memory_capacity={round(size)} B"]


def outcomes(folder: pathlib.Path) -> list[tuple[float, bool]]:
    """Returns the stated chance of each published run in `folder`, and whether it ran out of memory."""
    return [(memory(str(file))["out_of_memory_chance"], "out_of_memory" in json.loads(file.read_text())["published"])
            for file in sorted(folder.glob("*.json"))]


class Chance(unittest.TestCase):
    def test_it_agrees_with_the_interval(self) -> None:
        job = memory(*JOB)
        for key, expected in (("reserved_memory_low_bytes", 0.95), ("reserved_memory_bytes", 0.5),
                              ("reserved_memory_high_bytes", 0.05)):
            with self.subTest(key):
                self.assertAlmostEqual(memory(*on_gpu_of(job[key]))["out_of_memory_chance"], expected, delta=0.005)

    def test_it_is_stated_only_near_the_capacity_and_keeps_the_exit_codes(self) -> None:
        needed = memory(*JOB)["reserved_memory_bytes"]
        for share, code, is_stated in ((0.5, 0, False), (0.97, 0, True), (1.005, 0, True), (1.02, 4, True),
                                       (2, 4, False)):
            with self.subTest(share):
                run = stepcast("predict", *on_gpu_of(needed / share))
                self.assertEqual(run.returncode, code, run.stderr)
                verdict = " ".join((run.stdout + run.stderr).split()).partition("It fits with")[0]
                self.assertEqual("% chance of running out" in verdict, is_stated)

    def test_it_includes_the_host(self) -> None:
        job = memory(*JOB, "--set", "plan.offload=optimizer", "--set", "topology.node.host_memory=8 GiB")
        self.assertEqual(job["fit"], "does not fit")
        self.assertGreater(job["out_of_memory_chance"], 0.95)

    def test_long_sequences_on_unsloth_have_a_warning(self) -> None:
        for length, warns in (("4096", False), ("32768", True)):
            run = stepcast("memory", *JOB[:6], "--stack", "unsloth", "--qlora", "--seq-len", length)
            self.assertEqual("is not established" in " ".join(run.stdout.split()), warns)

    def test_published_runs_that_failed_have_the_higher_chance(self) -> None:
        for source in ("aleph-layouts", "megatron-kwai"):
            with self.subTest(source):
                runs = outcomes(RUNS / source)
                self.assertGreater(statistics.mean(chance for chance, failed in runs if failed), 0.6)
                self.assertLess(statistics.mean(chance for chance, failed in runs if not failed), 0.4)


def print_table() -> None:
    folders = sorted({file.parent for file in RUNS.glob("*/*.json") if '"out_of_memory"' in file.read_text()})
    runs = [run for folder in folders for run in outcomes(folder)]
    print(f"{len(runs)} runs of {len(folders)} sources")
    for low, high in ((0, 0.05), (0.05, 0.25), (0.25, 0.5), (0.5, 0.95), (0.95, 1.01)):
        failures = [failed for chance, failed in runs if low <= chance < high]
        print(f"{low:.0%} to {min(high, 1):.0%}: {sum(failures)} of {len(failures)} failed")


if __name__ == "__main__":
    print_table() if "--table" in sys.argv else unittest.main()
