"""Serves launch_oracle.py from a process that has imported a framework, with one line of JSON for each job.

An observation has `figures`, which must equal the prediction's; `settings`, the scenario's fields as the framework runs
them; and `packages`, which the script's setup must name. If the framework fails, it has an `error` instead.
"""
import gc
import json
import os
import resource
import runpy
import signal
import sys
import traceback
from pathlib import Path
from typing import Any, Callable

from torch.distributed import run as torchrun

import launch_stand_ins

Json = dict[str, Any]
MAX_CPU_SECONDS, MAX_RESIDENT_KIB = 60, 4 << 20
# Frameworks print while they are imported, so the answers get a descriptor of their own.
ANSWERS = os.fdopen(os.dup(1), "w")
os.dup2(2, 1)
sys.path.insert(0, os.getcwd())


class Started(BaseException):
    """Ends the program before its first step. Its argument is the observation."""


def check_limits(*_: Any) -> None:
    usage = resource.getrusage(resource.RUSAGE_SELF)
    if usage.ru_utime + usage.ru_stime > MAX_CPU_SECONDS or usage.ru_maxrss > MAX_RESIDENT_KIB:
        signal.setitimer(signal.ITIMER_PROF, 0)
        raise MemoryError("the rank exceeds the oracle's own limit of memory or time, so a stand-in is missing")


def run_program(launch: Json, rank: int) -> Json:
    launch_stand_ins.describe_node(launch["topology"])
    del os.environ["OMP_NUM_THREADS"]
    os.environ.update(launch["environment"])
    sys.path[:0] = filter(None, launch["environment"].get("PYTHONPATH", "").split(":"))
    options = torchrun.parse_args(launch["arguments"])
    config, _, _ = torchrun.config_from_args(options)
    ranks, local_ranks = config.max_nodes * config.nproc_per_node, config.nproc_per_node
    os.environ.update(RANK=str(rank), WORLD_SIZE=str(ranks), LOCAL_RANK=str(rank % local_ranks),
                      LOCAL_WORLD_SIZE=str(local_ranks), MASTER_ADDR="localhost", MASTER_PORT="0")
    threads = os.environ.get("OMP_NUM_THREADS")
    sys.argv = [options.training_script, *options.training_script_args]
    try:
        (runpy.run_module if options.module else runpy.run_path)(options.training_script, run_name="__main__")
    except Started as started:
        seen: Json = started.args[0]
        seen["figures"]["num_gpus"] = ranks
        if threads:
            seen["settings"]["stack.traits.omp_num_threads"] = int(threads)
        return seen
    raise RuntimeError("the program ended without training")


def start_rank(launch: Json, rank: int = 0) -> Json:
    """Returns the observation of one rank, which runs in a forked process because frameworks have global state."""
    log, result = (Path(launch["folder"], f"rank{rank}.{ending}") for ending in ("log", "json"))
    if child := os.fork():
        status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        return {"error": f"rank {rank} ended with status {status}"} if status else json.loads(result.read_text())
    signal.signal(signal.SIGPROF, check_limits)
    signal.setitimer(signal.ITIMER_PROF, 0.2, 0.2)
    with log.open("w") as output:
        os.dup2(output.fileno(), 1)
        os.dup2(output.fileno(), 2)
    try:
        result.write_text(json.dumps(run_program(launch, rank)))
    except (Exception, SystemExit) as error:
        frame = traceback.extract_tb(error.__traceback__)[-1]
        message = log.read_text()[-400:] if isinstance(error, SystemExit) else str(error) or frame.line
        result.write_text(json.dumps({
            "error": f"{type(error).__name__} in {frame.name} ({Path(frame.filename).name}:{frame.lineno}): {message}",
            "traceback": traceback.format_exc(limit=-6, chain=False)}))
    sys.stdout.flush()
    os._exit(0)


def serve(start: Callable[[Json], Json] = start_rank) -> None:
    gc.freeze()
    for line in sys.stdin:
        before = sum(os.times()[:4])
        seen = start(json.loads(line))
        print(json.dumps({**seen, "cpu_seconds": sum(os.times()[:4]) - before}), file=ANSWERS, flush=True)
    os._exit(0)
