"""Shortens long sweeps if STEPCAST_SAMPLE is a number, which chooses the sample. .ci/run takes it from the commit."""
import os
import unittest
from typing import Iterable, TypeVar

Item = TypeVar("Item")
STRIDE = 3 if os.environ.get("STEPCAST_SAMPLE") else 1
ROTATION = int(os.environ.get("STEPCAST_SAMPLE") or 0)


def sampled(cases: Iterable[Item], offset: int = 0) -> list[Item]:
    """Returns all cases, or every third. Samples with three consecutive offsets together have all cases."""
    return list(cases)[(offset + ROTATION) % STRIDE::STRIDE]


class SampledTests(unittest.TestLoader):
    """Loads all tests of a script, or every third. The count runs on from one class to the next."""

    seen = 0

    def getTestCaseNames(self, testCaseClass: type[unittest.TestCase]) -> list[str]:
        names = super().getTestCaseNames(testCaseClass)
        chosen = sampled(names, -self.seen)
        self.seen += len(names)
        return chosen
