"""Runs the captured script in one process per rank, and merges the results. Only rank 0 starts at first; other ranks
start when a running rank asks for them."""
from __future__ import annotations

import dataclasses
import gzip
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import time
from typing import NoReturn

from stepcast_capture.command import reads_standard_input
from stepcast_capture.settings import UNSUPPORTED, Settings, conclude, fail, say, write_at_once

FORMAT_LINE = b"stepcast-capture 1\n"
MAX_PROCESSES = 32


def _start_rank(settings: Settings, rank: int) -> subprocess.Popen[bytes]:
    variables = {**os.environ, **dataclasses.replace(settings, rank=rank).variables()}
    command = [sys.executable, *sys.orig_argv[1:]]
    if rank == 0:
        # Keep file descriptors open, since the shell may have passed one for a process substitution, <(...).
        return subprocess.Popen(command, env=variables, close_fds=False)
    if not settings.measured_steps:
        say(f"rank {rank} exchanges messages with a captured rank, so it is captured too")
    with open(settings.file(f"{rank}.log"), "wb") as log:
        return subprocess.Popen(command, env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def _free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def _on_exit(settings: Settings, rank: int, code: int) -> NoReturn:
    """Handles the exit of a rank's process. A rank that has trained never exits on its own; it waits to be stopped. So
    if rank 0 exits, it was not the training program, but another Python program in the user's shell script. Its exit
    code is passed on, so that the shell script can continue. The capture fails if a signal ended the process or if any
    other rank exits."""
    if code < 0:
        fail(f"rank {rank} was ended by {signal.Signals(-code).name}" + (
            "; it may have run out of memory" if code == -signal.SIGKILL else
            "; a compiled extension may have read a fake tensor, and needs a stand-in (tools/manual/capture.md)"))
    if rank > 0:
        fail(f"rank {rank} ended early:\n" + settings.file(f"{rank}.log").read_text(errors="replace")[-3000:])
    sys.exit(code)


def _results(settings: Settings) -> list[bytes]:
    ranks = {0: _start_rank(settings, 0)}
    while True:
        files = [settings.file(f"{rank}.result") for rank in sorted(ranks)]
        is_done = all(file.exists() for file in files)
        wanted = {int(file.stem) for file in pathlib.Path(settings.folder).glob("*.wanted")} - ranks.keys()
        if is_done and not wanted:
            return [file.read_bytes() for file in files]
        for rank, process in ranks.items():
            if process.poll() is not None:
                if settings.file("0.untraced").exists():
                    say("the steps are timed, but the script has stopped before further ones were traced")
                    return [settings.file("0.untraced").read_bytes()]
                _on_exit(settings, rank, process.returncode)
        if len(ranks) + len(wanted) > MAX_PROCESSES:
            fail(f"this needs more than {MAX_PROCESSES} processes, which is not supported", UNSUPPORTED)
        ranks.update({rank: _start_rank(settings, rank) for rank in sorted(wanted)})
        time.sleep(0.05)


def run(settings: Settings) -> NoReturn:
    if settings.measured_steps:
        settings.port = _free_port()
    if reads_standard_input(sys.argv[1:]):  # Save a program from stdin to a file, so that every rank can read it.
        settings.standard_input = str(settings.file(f"{os.getpid()}.input"))
        write_at_once(pathlib.Path(settings.standard_input), sys.stdin.buffer.read())
    results = _results(settings)
    write_at_once(settings.file("output"), results[0] if settings.measured_steps else
                  gzip.compress(FORMAT_LINE + b"".join(results), 6, mtime=0))
    ranks = settings.gpus if settings.measured_steps else json.loads(results[0].split(b"\n")[0][5:])["ranks"]
    conclude(code=0, gpus=ranks, python=sys.executable)
