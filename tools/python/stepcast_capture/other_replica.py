"""Runs the script as a rank of another replica, up to its first forward pass, to see which data the ranks share.

No attribute tells whether a data loader is sharded: a script may slice its dataset, or seed each rank differently. So
rank 0 forks when the recorder starts. The copy sleeps, and is woken only if the batch cannot be counted without it.
"""
from __future__ import annotations

import dataclasses
import json
import os
import random
import select
import shutil
import sys
import time
import warnings
from typing import Any

import torch

from stepcast_capture import launchers
from stepcast_capture.patching import Call, replace, replaces
from stepcast_capture.settings import Settings, say, write_at_once

# The copy gets this multiple of the time that rank 0 took to reach its first forward pass, and some more.
PATIENCE, SPARE_SECONDS = 3, 20


@dataclasses.dataclass
class FirstData:
    """Hashes of the first data that a rank has read. A hash is "" if the values are not known."""
    draws: list[str] = dataclasses.field(default_factory=list)  # of each dataset's first samples, before collation
    inputs: str = ""  # of the model's input in the first forward pass with gradients


class OtherReplica:
    def __init__(self, settings: Settings) -> None:
        self._settings, self._folder = settings, settings.file("other-replica")
        self._start, self._seconds_to_data = time.monotonic(), 0.0
        self._wake = self._alive = -1  # the ends of the pipes to the copy and from it
        self.is_this_process = False

    def fork(self) -> None:
        """Returns in rank 0 at once, and in the copy once it is woken."""
        if self._settings.rank or self._settings.gpus == 1 and self._settings.gpus_are_stated:
            return
        (woken, wake), (alive, lives) = os.pipe(), os.pipe()
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)  # Python warns of the idle threads of BLAS.
            try:
                child = os.fork()
            except OSError:  # A capture works without the copy.
                return
            if not child and os.fork():  # Fork twice, so that the script has no child that it did not start.
                os._exit(0)
        if child:
            os.waitpid(child, 0)
        for descriptor in (woken, lives) if child else (wake, alive):
            os.close(descriptor)
        if child:
            self._wake, self._alive = wake, alive
            return
        nothing = os.open(os.devnull, os.O_RDWR)
        for descriptor in range(3):
            os.dup2(nothing, descriptor)
        if not (rank := os.read(woken, 16)):
            os._exit(0)
        self._become(int(rank))

    def _become(self, rank: int) -> None:
        settings, self.is_this_process = self._settings, True
        # The copy uses a separate folder, so that its failure does not end the capture.
        settings.rank, settings.main_folder, settings.folder = rank, settings.folder, str(self._folder)
        local_rank = rank % settings.gpus_per_node
        replace(launchers, local_rank=lambda settings: local_rank)
        if "RANK" in os.environ:
            os.environ.update(RANK=str(rank), LOCAL_RANK=str(local_rank))
        os.environ.update(settings.variables(), TORCHDYNAMO_DISABLE="1")
        random.seed(rank)

        @replaces(torch, "manual_seed")
        def differs_unless_the_script_seeds(call: Call, seed: Any) -> Any:
            caller = sys._getframe(2).f_code.co_filename
            return call(seed=rank if os.path.dirname(caller) == os.path.dirname(__file__) else seed)

    def report(self, data: FirstData, is_complete: bool) -> None:
        """Takes what this process has read so far. The copy passes it on, and ends at its first forward pass."""
        self._seconds_to_data = time.monotonic() - self._start
        if self.is_this_process:
            write_at_once(self._folder / "data", json.dumps(dataclasses.asdict(data)).encode())
            if is_complete:
                os._exit(0)

    def first_data(self, rank: int) -> FirstData | None:
        """Runs the copy as `rank`, and returns its first data, or None if it has read none."""
        if self._wake < 0 or not rank:
            return None
        say(f"running rank {rank} up to its first batch, to see whether the ranks read the same data")
        self._folder.mkdir(exist_ok=True)
        deadline = time.monotonic() + PATIENCE * self._seconds_to_data + SPARE_SECONDS
        try:
            os.write(self._wake, str(rank).encode())
            while time.monotonic() < deadline and not (self._folder / "outcome").exists():
                if select.select([self._alive], [], [], 0.05)[0]:
                    break
            return FirstData(**json.loads((self._folder / "data").read_bytes()))
        except OSError:
            return None
        finally:
            shutil.rmtree(self._folder, ignore_errors=True)  # This ends a copy that has failed.
