#!/usr/bin/env python3
"""Counts the memory, FLOPs and collectives of a scenario's training step in PyTorch and Transformers, without a GPU.

  tests/oracles/pytorch_oracle.py SCENARIO [--largest] [--json]
  tests/oracles/pytorch_oracle.py --table FILE [--only NAME...] [--check]

pytorch_training.py trains under `stepcast capture`, and the figures are those of a step after the first on rank 0.
Peak memory counts tensors only, without allocator overhead or kernel workspaces. FLOPs are rank 0's; attention counts
masked scores too. The bytes of a collective are those of its unsharded buffer.

Models: llama, qwen2, qwen3, gemma2, mixtral and qwen3_moe, chosen from the model's fields.
Plans: one rank or DDP with autocast, FSDP2 and HSDP, and tensor with sequence parallelism; recompute none, full,
"first N" and "every N"; gradient accumulation; frozen layers; LoRA by PEFT; pure bf16.
The optimizer is AdamW, fused or foreach.

--table records the cases of a table again and rewrites their figures. With --check it compares them instead.
tools/install-pytorch creates a Python environment for this script.

Exit codes: 0 success, 1 the table is out of date, 2 usage, 3 bad input file, 6 unsupported or PyTorch is missing,
7 the parameter counts differ.
"""
import argparse
import json
import os
import pathlib
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tools"))
import captured_figures
import pytorch_table
from pytorch.pytorch_scenario import ROOT, UNSUPPORTED, Json, Refused, complete_step, read_scenario

LARGEST_SHOWN = 40


def record(stepcast: str, scenario: Json) -> Json:
    """Returns PyTorch's figures for a scenario."""
    step = complete_step(stepcast, scenario)
    try:
        import pytorch_parallel
        import pytorch_training
        import pytorch_transformers
        import transformers
    except ImportError as error:
        raise Refused(UNSUPPORTED, f"{sys.executable} lacks PyTorch 2.10 or Transformers 5 ({error}); run this script "
                                   "with the interpreter that tools/install-pytorch prints") from error
    errors = pytorch_training.unsupported(scenario, step)
    if errors:
        raise Refused(UNSUPPORTED, "\n".join(f"{scenario['name']}: {error}" for error in errors))
    pytorch_training.check_parameter_count(step)
    plan = step["plan"]
    captured = captured_figures.capture(stepcast, pytorch_training.__file__, step, plan["dp"] * plan["tp"])
    return {"torch": captured.header["torch"], "transformers": transformers.__version__,
            "model_type": pytorch_transformers.architecture(step["model"]), "parameters": step["parameters"],
            **captured.memory(), **captured.flops(),
            "collectives": captured.collectives(pytorch_parallel.axes_by_stride(plan))}


def gib(size: int) -> str:
    return f"{size / 2**30:9.3f} GiB"


def report(name: str, figures: Json) -> str:
    lines = [f"{name}: {figures['model_type']} with {figures['parameters']:,} parameters, PyTorch {figures['torch']}, "
             f"Transformers {figures['transformers']}",
             f"{'peak memory':18}{gib(figures['peak_memory_bytes'])}  in {figures['peak_at']}"]
    lines += [f"  {key.removesuffix('_bytes'):16}{gib(size)}" for key, size in figures["at_peak"].items()]
    lines.append(f"FLOPs: {figures['gemm_flops']:,} in GEMMs, {figures['attention_flops']:,} in attention")
    lines += [f"{row['kind']:18}{gib(row['bytes'])}  {row['count']} calls in {row['dtype']} over {row['ranks']} ranks "
              f"({row['axis']})" for row in figures["collectives"]]
    if "largest" in figures:
        shown, rest = figures["largest"][:LARGEST_SHOWN], figures["largest"][LARGEST_SHOWN:]
        lines.append("tensors at the peak:")
        lines += [f"  {row['category']:16}{gib(row['bytes'])}  {row['count']:4} x {row['operator']}" for row in shown]
        if rest:
            lines.append(f"  {'others':16}{gib(sum(row['bytes'] for row in rest))}  (--json lists them)")
    return "\n".join(lines)


def run_scenario(options: argparse.Namespace) -> int:
    scenario = read_scenario(options.scenario)
    figures = record(options.stepcast, scenario)
    if not options.largest:
        del figures["largest"]
    document = {"schema": "stepcast.pytorch_oracle/1", "scenario": scenario["name"], **figures}
    print(json.dumps(document, indent=2) if options.json else report(scenario["name"], figures))
    return 0


def run_table(options: argparse.Namespace) -> int:
    table = pytorch_table.read(options.table)
    is_stale = False
    for case in pytorch_table.select(table, options.only):
        figures = record(options.stepcast, {"name": case["name"], **case["scenario"]})
        del figures["largest"]
        print(f"{gib(figures['peak_memory_bytes'])}  {case['name']}, in {figures['peak_at']}", flush=True)
        if options.check:
            for difference in pytorch_table.differences(case.get("pytorch", {}), figures):
                print(f"{options.table}: {case['name']}: {difference}; run without --check to update", file=sys.stderr)
                is_stale = True
        else:
            case["pytorch"] = figures
            options.table.write_text(pytorch_table.to_text(table) + "\n")
    return int(is_stale)


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scenario", nargs="?", help="a shipped name or a file")
    parser.add_argument("--largest", action="store_true", help="list the tensors alive at the peak")
    parser.add_argument("--json", action="store_true", help="print JSON instead of the table")
    parser.add_argument("--table", type=pathlib.Path, metavar="FILE", help="record the cases of this table")
    parser.add_argument("--only", nargs="+", metavar="NAME", help="with --table: only these cases")
    parser.add_argument("--check", action="store_true", help="with --table: compare instead of rewriting")
    parser.add_argument("--stepcast", default=os.environ.get("STEPCAST_BINARY", str(ROOT / "build" / "stepcast")),
                        help="the program (default: $STEPCAST_BINARY, or build/stepcast)")
    options = parser.parse_args(arguments)
    if bool(options.scenario) == bool(options.table):
        parser.error("give either a scenario or --table")
    if options.scenario and (options.only or options.check):
        parser.error("--only and --check need --table")
    if options.table and (options.largest or options.json):
        parser.error("--largest and --json need a scenario")
    try:
        return run_table(options) if options.table else run_scenario(options)
    except Refused as error:
        print(error, file=sys.stderr)
        return error.code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
