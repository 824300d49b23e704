#!/usr/bin/env python3
"""Runs `stepcast fit --constants` on a table of fine-tuning runs (sim/apps/fit/refitting.md)."""
import argparse

from refit import ROOT, error_table, refit

if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the stepcast program")
    parser.add_argument("table", help="the table of fine-tuning runs")
    parser.add_argument("--write", action="store_true", help="write the constants into the shipped files")
    arguments = parser.parse_args()
    constants = ROOT / "tests" / "validation" / "finetune_fit.json"
    result = refit(arguments.program, arguments.write, "--constants", constants, arguments.table)
    print(error_table(result, "source", "runs"), end="")
