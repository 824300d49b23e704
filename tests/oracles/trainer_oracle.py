#!/usr/bin/env python3
"""Records the peak memory of fine-tuning runs in the real Trainer, SFTTrainer and DPOTrainer, without a GPU.

  tests/oracles/trainer_oracle.py tests/validation/pytorch/trainer_cases.json [--only NAME...] [--largest]

Each case trains one step as rank 0 on fake tensors, with the optimizer state already allocated, and its figures are
written to the table. Peak memory counts tensors only. The script needs Transformers 5, PEFT, Accelerate and TRL.
"""
import argparse
import concurrent.futures
import multiprocessing
import os
import pathlib
import sys
import warnings

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tools"))
import pytorch_table
from pytorch.pytorch_scenario import UNSUPPORTED, Refused, read_json

LARGEST_SHOWN = 14


def run(options: argparse.Namespace) -> None:
    try:
        import pytorch_trainer_step
    except ImportError as error:
        raise Refused(UNSUPPORTED, f"{sys.executable} lacks a library that the trainers need: {error}") from error
    table = read_json(options.table)
    table["versions"] = pytorch_trainer_step.versions()
    for case in pytorch_table.select(table, options.only):
        # Accelerate's state and the process group are global, so each case gets a process.
        with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
            figures = pool.submit(pytorch_trainer_step.record, case, table["models"][case["model"]]).result()
        print(f"{figures['peak_memory_bytes'] / 2**30:8.3f} GiB  {case['name']}, in {figures['peak_at']}", flush=True)
        for row in figures.pop("largest")[:LARGEST_SHOWN if options.largest else 0]:
            print(f"  {row['bytes'] / 2**30:8.3f} GiB  {row['count']:4} x {row['dtype']}{row['shape']}  "
                  f"{row['operator']} ({row['category']})")
        case["recorded"] = figures
        options.table.write_text(pytorch_table.to_text(table) + "\n")


if __name__ == "__main__":
    os.environ.update(HF_HUB_OFFLINE="1", OMP_NUM_THREADS="1")
    warnings.simplefilter("ignore")  # PyTorch warns about every use of fake tensors that it considers unusual.
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("table", type=pathlib.Path, help="the table of cases")
    parser.add_argument("--only", nargs="+", metavar="NAME", help="record only these cases")
    parser.add_argument("--largest", action="store_true", help="list the tensors alive at each peak")
    try:
        run(parser.parse_args())
    except Refused as refusal:
        print(refusal, file=sys.stderr)
        sys.exit(refusal.code)
