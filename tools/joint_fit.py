#!/usr/bin/env python3
"""Runs `stepcast fit --constants` on the published runs in tests/validation (sim/apps/fit/refitting.md)."""
import argparse
import json
import pathlib
from typing import Any

from refit import error_table, refit
from validation_table import FOLDER, REFITTING, replace


def scored_run(folder: pathlib.Path, row: Any) -> Any:
    published = json.loads((folder / f"{row['id']}.json").read_text())["published"]
    return {"run": row["id"], "family": published.get("family", row["id"].split("/")[0]),
            "step_time_s": row["predicted_s"], "expected_step_time_s": row["expected_s"],
            "measured_s": row["measured_s"], "step_time_low_s": row["low_s"], "step_time_high_s": row["high_s"]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the stepcast program")
    parser.add_argument("--steps", default="1", help="Gauss-Newton steps; each takes a few minutes")
    parser.add_argument("--write", action="store_true",
                        help="write the constants into the shipped files, and the errors into the manual")
    parser.add_argument("--score", type=pathlib.Path, nargs=2, metavar=("FOLDER", "JSON"),
                        help="also predict the runs in FOLDER, one subfolder for each source, and write them to JSON")
    arguments = parser.parse_args()
    fit = ["--constants", FOLDER / "joint_fit.json", FOLDER / "runs", FOLDER / "published.csv",
           "--framework", "megatron-bridge,nemo", "--steps", arguments.steps, "--score"]
    if arguments.score:
        folder, output = arguments.score
        rows = refit(arguments.program, False, *fit, folder)["results"]
        output.write_text(json.dumps([scored_run(folder, row) for row in rows], indent=1) + "\n")
    result = refit(arguments.program, arguments.write, *fit, FOLDER / "runs")
    print(table := error_table(result, "family", "runs"), end="")
    if arguments.write:
        replace(REFITTING, "held-out errors", table)


if __name__ == "__main__":
    main()
