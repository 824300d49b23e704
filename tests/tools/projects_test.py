"""A purchase's days and budget agree with the published totals of finished pretraining projects.

By default this asks for the projects on up to 512 GPUs; STEPCAST_PROJECTS=1 asks for all, and prints the
figures of sim/run/README.md. STEPCAST_BINARY is the program under test.
"""
import json
import math
import os
import pathlib
import statistics
import subprocess
import tempfile
import unittest
from typing import Any

Json = dict[str, Any]
PROJECTS = json.loads((pathlib.Path(__file__).resolve().parents[1] / "validation" / "projects.json").read_text())


def purchase(project: Json) -> Json:
    """Asks as a buyer would, without a plan or a batch."""
    with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
        print(json.dumps(project["model"]), file=file, flush=True)
        words = ["--model", project["model"] if isinstance(project["model"], str) else file.name,
                 "--tokens", project["tokens"], "--seq-len", project["seq_len"], "--topologies", project["topology"],
                 "--gpus", project["gpus"], "--precision", project.get("precision", "bf16"), "--min-rental", 0,
                 *(word for setting in project.get("set", []) for word in ("--set", setting))]
        done = subprocess.run([os.environ["STEPCAST_BINARY"], "search", *map(str, words), "--json"],
                              capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    row: Json = json.loads(done.stdout)["plans"][0]
    run, real = row["run"], 86400 * project["days"]
    return {"real": project["days"], "held_out": project.get("held_out", False), "stepcast": run["time_s"] / 86400,
            "no allowance": (run["time_s"] - run["allowance_s"]) / 86400, "6ND": project["days_by_6nd"],
            "covered": real / run["time_s"] <= row["budget_for_usd"] / run["expected_cost_usd"],
            "inside": run["time_low_s"] <= real <= run["time_high_s"]}


def errors(rows: list[Json], method: str) -> list[float]:
    return [row[method] / row["real"] - 1 for row in rows]


def print_figures(name: str, rows: list[Json]) -> None:
    print(f"{len(rows)} {name}: {sum(row['covered'] for row in rows)} covered, "
          f"{sum(row['inside'] for row in rows)} inside the 90 % interval")
    for method in "stepcast", "no allowance", "6ND":
        print(f"  {method}: median error {statistics.median(map(abs, errors(rows, method))):.1%}, "
              f"bias {statistics.median(errors(rows, method)):+.1%}")


class Projects(unittest.TestCase):
    def test_the_budget_covers_three_in_four(self) -> None:
        most_gpus = math.inf if os.environ.get("STEPCAST_PROJECTS") else 512
        rows = [purchase(project) for project in PROJECTS if project["gpus"] <= most_gpus]
        print_figures("fitted", [row for row in rows if not row["held_out"]])
        print_figures("held out", [row for row in rows if row["held_out"]])
        # The standard error of a share of 50 projects is 0.06.
        self.assertAlmostEqual(statistics.mean(row["covered"] for row in rows), 0.75, delta=0.12)
        self.assertLess(abs(statistics.median(errors(rows, "stepcast"))), 0.08)


if __name__ == "__main__":
    unittest.main()
