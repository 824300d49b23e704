"""Attributes the kernel times in a PyTorch profiler trace to the operator names of a capture record."""
from __future__ import annotations

import collections
import re
from collections.abc import Iterator
from typing import Any

Event = dict[str, Any]
# The operator name under which all compiled kernels are grouped; must match tools/cli/capture/profile_record.cpp.
COMPILED = "inductor"
LAUNCHES = ("cuda_runtime", "cuda_driver")
# Matches collectives and copies between devices or to and from the host. They are excluded, since the traced times are
# compared with a replay of the compute operators.
TRANSFER = re.compile(r"nccl|gloo:|c10d|Memcpy (HtoD|DtoH|PtoP)")


def _stacks(events: list[Event]) -> Iterator[list[Event]]:
    """Yields the call stack of each operator or kernel launch event, with the outermost caller first."""
    stacks: dict[Any, list[Event]] = collections.defaultdict(list)
    calls = [event for event in events if event.get("cat") in ("cpu_op", "user_annotation", *LAUNCHES)]
    for event in sorted(calls, key=lambda event: (event["ts"], -event["dur"])):
        stack = stacks[event["tid"]]
        while stack and stack[-1]["ts"] + stack[-1]["dur"] <= event["ts"]:
            stack.pop()
        stack.append(event)
        yield stack


def _operator_of(stack: list[Event], recorded: set[str]) -> str:
    """Returns the operator to which a call stack's time is attributed: the outermost one in `recorded`, else the
    innermost ATen operator, else COMPILED inside a compiled graph. Returns "" for transfers and all other stacks."""
    names: list[str] = [event["name"].replace("::", ".") for event in stack]
    if any(TRANSFER.search(name) for name in names):
        return ""
    found = [name for name in names if name in recorded] or [name for name in names[::-1] if name.startswith("aten.")]
    return found[0] if found else COMPILED if any("CompiledFxGraph" in name for name in names) else ""


def gpu_times(events: list[Event], recorded: set[str]) -> dict[str, float]:
    """Returns the total kernel time in seconds for each operator name, or {} if the trace contains no kernels."""
    launchers = {stack[-1].get("args", {}).get("correlation"): _operator_of(stack, recorded)
                 for stack in _stacks(events) if stack[-1]["cat"] in LAUNCHES}
    times: dict[str, float] = collections.defaultdict(float)
    for event in events:
        if event.get("cat") in ("kernel", "gpu_memset", "gpu_memcpy") and not TRANSFER.search(event["name"]):
            name = COMPILED if event["name"].startswith("triton_") else launchers.get(event["args"].get("correlation"))
            times[name or "other kernels"] += event["dur"] / 1e6
    return times


def cpu_times(events: list[Event], recorded: set[str], thread: int) -> dict[str, float]:
    """Returns the total CPU time in seconds for each operator name, counting only the training thread `thread`."""
    times: dict[str, float] = collections.defaultdict(float)
    for stack in _stacks([event for event in events if event.get("tid") == thread]):
        times[_operator_of(stack, recorded)] += stack[-1]["dur"] / 1e6
        times[_operator_of(stack[:-1], recorded)] -= stack[-1]["dur"] / 1e6
    times.pop("", None)
    return times
