#!/usr/bin/env python3
"""validation_table [STEPCAST]: writes the tables of errors into tests/validation/README.md.

It predicts published.csv and published_throughputs.csv of that folder. STEPCAST is the program, build/stepcast unless
given. Each table stands between two comments of the README.
"""
import json
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
FOLDER = ROOT / "tests" / "validation"
# Each has a file, the labels by which its rows are grouped, and the name in the comments around its table.
TABLES = (
    ("published.csv", ("framework", "precision"), "errors"),
    ("published_throughputs.csv", ("model", "precision"), "errors of throughputs"),
)


def line(name: str, error: dict[str, float]) -> str:
    figures = " | ".join(f"{100 * error[key]:.1f} %" for key in ("median_abs", "mean_abs", "p90_abs"))
    return f"| {name} | {error['rows']} | {figures} | {100 * error['bias']:+.1f} % |\n"


def table_of(program: str, file: str, labels: tuple[str, ...]) -> str:
    command = [program, "validate", str(FOLDER / file), "--json", "--by", *labels]
    result = json.loads(subprocess.run(command, check=True, capture_output=True, text=True).stdout)
    table = "| runs | rows | median | mean | 90 % | bias |\n|---|---|---|---|---|---|\n"
    for group in result["groups"]:
        if group["by"] in labels and group["error"]["rows"]:
            table += line(group["name"], group["error"])
    table += line("all", result["error"])
    if result.get("scaling", {}).get("rows"):
        table += line("growth with the number of GPUs", result["scaling"])
    return table


def main() -> None:
    program = sys.argv[1] if len(sys.argv) > 1 else str(ROOT / "build" / "stepcast")
    readme = FOLDER / "README.md"
    text = readme.read_text()
    for file, labels, name in TABLES:
        begin, end = f"<!-- {name} -->\n", f"<!-- end of {name} -->\n"
        before, rest = text.split(begin)
        text = before + begin + table_of(program, file, labels) + end + rest.split(end)[1]
    readme.write_text(text)


if __name__ == "__main__":
    main()
