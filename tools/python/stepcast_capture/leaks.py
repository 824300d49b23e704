"""Finds memory that grows with every step, as when a script adds up a loss together with its graph."""
from __future__ import annotations

import collections
import dataclasses

from stepcast_capture.log import Allocation, Log

LEAST_GROWTH = 1 << 20  # bytes in a step
GROWING_STEPS = 3  # Memory must grow for this many steps. A buffer of the last one or two results is full by then.
CONTEXT_BYTES = 1_500_000_000


@dataclasses.dataclass
class Leak:
    line: str  # the source line that allocates most of the growth
    bytes_per_step: int
    failing_step: int


class Leaks:
    def __init__(self, log: Log) -> None:
        self._log = log
        self._alive: list[int] = []  # the bytes at the end of each step
        self._newest: list[int] = []  # the number of the last allocation of each step

    def finish_step(self) -> None:
        alive = self._log.alive()
        self._alive.append(sum(allocation.size for allocation in alive))
        self._newest.append(max((allocation.number for allocation in alive), default=0))

    def growing_steps(self) -> int:
        """Returns how many of the latest steps each ended with more memory allocated. The first two steps are warm-up,
        and do not count."""
        count = 0
        while count < len(self._alive) - 2 and self._alive[-count - 1] - self._alive[-count - 2] >= LEAST_GROWTH:
            count += 1
        return count

    def found(self, capacity: int) -> Leak | None:
        if self.growing_steps() < GROWING_STEPS:
            return None
        growth = min(self._alive[-step] - self._alive[-step - 1] for step in range(1, GROWING_STEPS + 1))
        # Only what an earlier step has allocated is certain to be kept for longer than one step.
        kept = self._allocated_between(self._newest[-GROWING_STEPS - 1], self._newest[-2])
        by_line: collections.Counter[str] = collections.Counter()
        for allocation in kept:
            by_line[allocation.site.source] += allocation.size
        if by_line.total() < LEAST_GROWTH:
            return None
        free = max(capacity - CONTEXT_BYTES - self._log.peak_bytes, 0)
        return Leak(by_line.most_common(1)[0][0], growth, len(self._alive) + 1 + free // growth)

    def _allocated_between(self, after: int, last: int) -> list[Allocation]:
        return [allocation for allocation in self._log.alive() if after < allocation.number <= last]
