"""Helpers for the scripts that wrap `stepcast fit`."""
import json
import os
import pathlib
import subprocess
import sys
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[1]
BUILT = os.environ.get("STEPCAST_BINARY", str(ROOT / "build" / "stepcast"))


def run_stepcast(program: str, *arguments: str | pathlib.Path, hide: str = "") -> str:
    """Runs stepcast on the files of this checkout, and returns its output. Exits if it fails.

    Lines of stderr that start with `hide` are not shown.
    """
    try:
        environment = {**os.environ, "STEPCAST_HOME": str(ROOT)}
        done = subprocess.run([program, *arguments], stdout=subprocess.PIPE, text=True, check=False, env=environment,
                              stderr=subprocess.PIPE if hide else None)
    except OSError as error:
        sys.exit(f"{program}: {error.strerror}; build stepcast first")
    if hide:
        sys.stderr.writelines(line for line in done.stderr.splitlines(keepends=True) if not line.startswith(hide))
    if done.returncode:
        sys.exit(1)
    return done.stdout


def refit(program: str, write: bool, *arguments: str | pathlib.Path) -> Any:
    """Runs `stepcast fit` on the files of this checkout, prints the fitted constants, and returns the JSON result."""
    result = json.loads(run_stepcast(program, "fit", "--json", *arguments, *["--write"] * write))
    for note in result["coded_notes"]:
        if not note["rows"]:
            print(note["text"])
    return result


def error_table(result: Any, label: str, title: str) -> str:
    """Returns a Markdown table of the fit's prediction errors, with a row for each value of the grouping key `label`
    (such as "family") and a final row for all runs."""
    table = f"| {title} | rows | median | mean | 90 % | bias | inside the 90 % interval |\n" + "|---" * 7 + "|\n"
    for group in [*(group for group in result["groups"] if group["by"] == label), {**result, "name": "all"}]:
        error = group["expected_error"]
        figures = " | ".join(f"{100 * error[key]:.1f} %" for key in ("median_abs", "mean_abs", "p90_abs"))
        table += (f"| {group['name']} | {error['rows']} | {figures} | {100 * error['bias']:+.1f} % "
                  f"| {100 * group['interval_coverage']:.0f} % |\n")
    return table
