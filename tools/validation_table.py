#!/usr/bin/env python3
"""validation_table [STEPCAST]: writes the error tables into tools/manual/refitting.md.

It predicts the published runs in tests/validation. STEPCAST is the program (default: build/stepcast). Each generated
block replaces the text between two marker comments.
"""
import json
import pathlib
import subprocess
import sys
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[1]
FOLDER = ROOT / "tests" / "validation"
REFITTING = ROOT / "tools" / "manual" / "refitting.md"
# One entry per table of prediction errors in the manual: the CSV file of runs, the labels that group its rows, and the
# name in the HTML comments that enclose the table.
TABLES = (
    ("published.csv", ("framework", "precision"), "errors"),
    ("published_software.csv", ("framework",), "errors of other software"),
    ("published_throughputs.csv", ("model", "precision"), "errors of throughputs"),
)


def validate(program: str, name: str, labels: tuple[str, ...]) -> Any:
    command = [program, "validate", str(FOLDER / name), "--json", "--by", *labels]
    return json.loads(subprocess.run(command, check=True, capture_output=True, text=True).stdout)


def line(name: str, error: dict[str, float]) -> str:
    figures = " | ".join(f"{100 * error[key]:.1f} %" for key in ("median_abs", "mean_abs", "p90_abs"))
    return f"| {name} | {error['rows']} | {figures} | {100 * error['bias']:+.1f} % |\n"


def table_of(result: Any, labels: tuple[str, ...]) -> str:
    table = "| runs | rows | median | mean | 90 % | bias |\n|---|---|---|---|---|---|\n"
    for group in result["groups"]:
        if group["by"] in labels and group["error"]["rows"]:
            table += line(group["name"], group["error"])
    table += line("all", result["error"])
    if result.get("scaling", {}).get("rows"):
        table += line("growth with the number of GPUs", result["scaling"])
    return table


def memory_headline_of(result: Any) -> str:
    memory = result["memory"]
    return f"The median error of peak memory is {100 * memory['median_abs']:.0f} % ({memory['rows']} published runs).\n"


def verdicts_of(result: Any) -> str:
    oom = result["oom"]
    ran, failed = oom["true_fit"] + oom["false_oom"], oom["true_oom"] + oom["false_fit"]
    return (f'"Does not fit" is predicted for {oom["false_oom"]} of the {ran} runs that ran, '
            f'and for {oom["true_oom"]} of the {failed} that ran out of memory.\n')


def replace(page: pathlib.Path, name: str, text: str) -> None:
    begin, end = f"<!-- {name} -->\n", f"<!-- end of {name} -->\n"
    before, rest = page.read_text().split(begin)
    page.write_text(before + begin + text + end + rest.split(end)[1])


def main() -> None:
    program = sys.argv[1] if len(sys.argv) > 1 else str(ROOT / "build" / "stepcast")
    for file, labels, name in TABLES:
        replace(REFITTING, name, table_of(validate(program, file, labels), labels))
    runs = validate(program, "runs", ("family",))
    replace(REFITTING, "memory errors", memory_headline_of(runs) + verdicts_of(runs))


if __name__ == "__main__":
    main()
