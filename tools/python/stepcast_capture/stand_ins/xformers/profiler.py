"""xFormers' profiler, which does nothing here: the predicted step is one that is not profiled."""
from __future__ import annotations

from typing import Any

SUBMODULES = "api profiler"


class _Profiler:
    def __enter__(self) -> _Profiler:
        return self

    def __exit__(self, *error: Any) -> None:
        pass

    def step(self) -> None:
        pass


class MemSnapshotsProfiler:
    """A placeholder, since scripts only name the profiler classes in a schedule."""


class NsightProfiler:
    pass


class PyTorchProfiler:
    pass


def profile(output_dir: str, module: Any = None, schedule: Any = ()) -> _Profiler:
    return _Profiler()


def step() -> None:
    pass
