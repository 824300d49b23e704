"""Timers that measure the device time and the CPU time of one operator call."""
from __future__ import annotations

import dataclasses
import time
from typing import Any

import torch

HEAD_START_CYCLES = 2_000_000


@dataclasses.dataclass
class Sample:
    name: str
    phase: str
    time: float = 0.0  # seconds on the device
    cpu_time: float = 0.0


class CpuClock:
    def start(self) -> None:
        self._start = time.perf_counter()

    def stop(self, sample: Sample) -> None:
        sample.time = sample.cpu_time = time.perf_counter() - self._start

    def finish(self) -> None:
        """Finalizes the samples taken so far. CPU samples are already final, so this does nothing."""


class GpuClock(CpuClock):
    def __init__(self) -> None:
        self._pending: list[tuple[Sample, Any, Any]] = []
        self._time_of_events = 0.0
        empty = [Sample("", "") for _ in range(20)]
        for sample in empty:
            self.start()
            self.stop(sample)
        self.finish()
        self._time_of_events = min(sample.time for sample in empty)

    def start(self) -> None:
        # If the GPU is about to go idle, enqueue a spin kernel, so that the CPU gets ahead of it. On an idle GPU, the
        # measured time would include the wait for the launch.
        if len(self._pending) < 2 or self._pending[-2][2].query():
            torch.cuda._sleep(HEAD_START_CYCLES)
        self._events = torch.cuda.Event(enable_timing=True), torch.cuda.Event(enable_timing=True)
        self._events[0].record()
        super().start()

    def stop(self, sample: Sample) -> None:
        super().stop(sample)
        self._events[1].record()
        self._pending.append((sample, *self._events))

    def finish(self) -> None:
        torch.cuda.synchronize()
        for sample, begin, end in self._pending:
            sample.time = max(begin.elapsed_time(end) / 1000 - self._time_of_events, 0)
        self._pending.clear()
