"""A no-op stand-in for xFormers' profiler, since the prediction is for a step that runs without profiling."""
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
    """An empty placeholder. Scripts only pass the profiler classes in the `schedule` of profile(), which ignores it."""


class NsightProfiler:
    pass


class PyTorchProfiler:
    pass


def profile(output_dir: str, module: Any = None, schedule: Any = ()) -> _Profiler:
    return _Profiler()


def step() -> None:
    pass
