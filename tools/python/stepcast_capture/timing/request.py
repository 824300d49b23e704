"""Starts the worker processes that time the operators of a capture record. If an operator call crashes a worker,
restarts the workers and skips that call."""
from __future__ import annotations

import dataclasses
import json
import mmap
import os
import pathlib
import signal
import subprocess
import sys
import time

from stepcast_capture.devices import require_cores
from stepcast_capture.settings import UNSUPPORTED

DEVICE_FAULT = 70  # the exit code of a worker after an unrecoverable GPU error
MAX_RESTARTS = 12
SECONDS_OF_A_SLOW_CALL = 30


@dataclasses.dataclass
class Request:
    record: str
    output: str
    device: str  # the device's name in the scenario
    num_sms: int
    memory_bytes: int
    power_limit: float  # the power limit of the scenario's GPU, in watts
    gpu: int  # the index of the GPU to use; -1 on CPUs
    ranks: int  # the number of worker processes that run concurrently
    rounds: int
    budget: float  # the time limit for the timed rounds, in seconds; 0 means no limit
    runs_compiled_code: bool
    rank: int = -1  # this worker's rank, or -1 in the parent process that starts the workers
    # The operator calls that must not be replayed, each with the reason. A key identifies one call or names an
    # operator.
    skipped: dict[str, str] = dataclasses.field(default_factory=dict)
    always_waits: bool = False  # whether to synchronize the GPU after each call in all rounds, not only in warm-up

    def file(self, name: str) -> pathlib.Path:
        return pathlib.Path(f"{self.output}.{name}")


def say(message: str) -> None:
    print(f"profile: {message}", file=sys.stderr, flush=True)


class Journal:
    """A memory-mapped file in which a worker names the operator call that it is running, so that the parent process can
    identify that call after a crash."""
    SIZE = 512

    def __init__(self, request: Request, rank: int) -> None:
        with open(request.file(f"{rank}.journal"), "a+b") as file:
            file.truncate(self.SIZE)
            self._memory = mmap.mmap(file.fileno(), self.SIZE)
        self.write("")

    def write(self, text: str) -> None:
        self._memory[:] = text.encode()[:self.SIZE].ljust(self.SIZE)

    def read(self) -> str:
        return self._memory[:].decode(errors="replace").strip()


def _run_workers(request: Request) -> tuple[int, str]:
    """Runs one timing process per rank. If one fails, returns its exit code and the operator call that it was running.
    Otherwise returns (0, "")."""
    request.file("store").unlink(missing_ok=True)
    journals = [Journal(request, rank) for rank in range(request.ranks)]
    workers = [subprocess.Popen([*sys.orig_argv[:-1], json.dumps({**vars(request), "rank": rank})])
               for rank in range(request.ranks)]
    call, since = "", time.monotonic()
    try:
        while workers[0].poll() is None and not any(worker.poll() for worker in workers):
            time.sleep(0.2)
            if journals[0].read() != call:
                call, since = journals[0].read(), time.monotonic()
            elif call and time.monotonic() - since > SECONDS_OF_A_SLOW_CALL:
                say(f"still running {call.partition(' ')[2]}")
                since = time.monotonic()
        # When one worker crashes, its peers fail too. min() prefers the crashed worker, since a process that a signal
        # has killed has a negative return code.
        return min(((worker.returncode, journal.read()) for worker, journal in zip(workers, journals) if worker.poll()),
                   default=(0, ""))
    finally:
        for worker in workers:
            worker.kill()
            worker.wait()


def _select_device(gpu: int) -> None:
    if gpu < 0:
        os.environ.update(OMP_NUM_THREADS="1", MKL_NUM_THREADS="1")
    else:
        visible = os.environ.get("CUDA_VISIBLE_DEVICES")
        os.environ["CUDA_VISIBLE_DEVICES"] = str(gpu) if visible is None else "".join(visible.split(",")[gpu:][:1])


def run(request: Request) -> int:
    try:
        require_cores(request.ranks)
    except LookupError as error:
        say(str(error))
        return UNSUPPORTED
    _select_device(request.gpu)
    faulty_names: set[str] = set()
    for _attempt in range(1 + MAX_RESTARTS):
        code, journal = _run_workers(request)
        if code >= 0 and code != DEVICE_FAULT:
            return code
        if code == -signal.SIGKILL:
            say("the replay was killed; this machine may have run out of memory")
            return 1
        fault = f"a crash ({signal.strsignal(-code)})" if code < 0 else \
            f"a device fault ({request.file('fault').read_text()})"
        if journal:
            key, _, call = journal.partition(" ")
            name = call.partition("(")[0]
            is_repeated = name in faulty_names
            faulty_names.add(name)
            request.skipped[name if is_repeated else key] = f"{call} caused {fault}"
            say(f"{call} caused {fault}; starting again without {'this operator' if is_repeated else 'this call'}")
        elif request.gpu >= 0 and not request.always_waits:
            request.always_waits = True
            say(f"{fault} ended the replay; starting again, and waiting after each call to find its cause")
        else:
            say(f"{fault} ended the replay outside any recorded call; check that PyTorch trains on this machine")
            return 1
    say(f"the replay has failed {1 + MAX_RESTARTS} times; check that PyTorch trains on this machine")
    return 1
