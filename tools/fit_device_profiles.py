#!/usr/bin/env python3
"""Runs `stepcast fit --kernels` for the device profiles (sim/apps/fit/refitting.md)."""
import argparse

from refit import BUILT, ROOT, error_table, refit

if __name__ == "__main__":
    profiles = sorted(path.stem for path in (ROOT / "topologies" / "calibrations").glob("*.json"))
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kernels", nargs="+", help="folders with gemm.csv, attention.csv, conv.csv, memory_ops.csv")
    parser.add_argument("--table", action="store_true", help="print the errors as a table, which is the default")
    parser.add_argument("--write", action="store_true", help="rewrite topologies/calibrations/*.json")
    parser.add_argument("--only", nargs="+", choices=profiles, default=profiles, help="fit only these profiles")
    arguments = parser.parse_args()
    result = refit(BUILT, arguments.write, "--kernels", *arguments.kernels, "--only", ",".join(arguments.only))
    print(error_table(result, "kernels", "model"), end="")
