"""Lets background threads use the fake GPU, such as a thread that uploads the next batch.

Thread scheduling is nondeterministic. To keep the record reproducible, a background thread's operators are recorded
only when the training thread first uses one of their results.
"""
from __future__ import annotations

import collections
import dataclasses
import threading
from collections.abc import Callable
from typing import Any

import torch

from stepcast_capture.patching import Call, replaces

Tensor = Any
# The maximum number of operators per background thread that wait to be recorded until the training thread uses their
# results. Beyond this limit, the oldest waiting operators are dropped.
MAX_WAITING = 4096


@dataclasses.dataclass
class _Waiting:
    storages: set[int]  # the storages that the operator writes
    record: Callable[[], None]


def _storages(tensors: list[Tensor]) -> set[int]:
    return {tensor.untyped_storage()._cdata for tensor in tensors}


class OtherThreads:
    def __init__(self) -> None:
        self._waiting: dict[int, collections.deque[_Waiting]] = {}

    def defer(self, outputs: list[Tensor], record: Callable[[], None]) -> None:
        """Postpones the call of `record` until training uses one of `outputs`. `record` must keep `outputs` alive."""
        queue = self._waiting.setdefault(threading.get_ident(), collections.deque(maxlen=MAX_WAITING))
        queue.append(_Waiting(_storages(outputs), record))

    def catch_up(self, inputs: list[Tensor]) -> None:
        """Adds to the record the operators that background threads ran to produce `inputs`. Each thread's waiting
        operators are recorded in order, up to the last one that writes any of `inputs`."""
        if not self._waiting:
            return
        needed = _storages(inputs)
        for thread, queue in list(self._waiting.items()):
            count = max((index for index, each in enumerate(queue, 1) if each.storages & needed), default=0)
            for _ in range(count):
                queue.popleft().record()
            if not queue:
                del self._waiting[thread]


def prepare_thread() -> None:
    """Sets the thread-local PyTorch options that the current thread needs to use the fake GPU."""
    # Make torch.tensor(..., device="cuda") build a CPU tensor and copy it through the dispatcher.
    torch._C._set_only_lift_cpu_tensors(True)
    torch._C._set_multithreading_enabled(False)


def install(mode: Any) -> None:
    @replaces(threading.Thread, "_bootstrap_inner")
    def run_under_the_mode(call: Call) -> None:
        prepare_thread()
        torch._C._push_on_torch_dispatch_stack(mode)
        try:
            call()
        finally:
            torch._C._pop_torch_dispatch_stack(None)

    prepare_thread()
