"""The in-memory log of one rank's allocations, operators, CUDA events and collectives, in the order of issue."""
from __future__ import annotations

import dataclasses
import functools
import math
import threading
import weakref
from collections.abc import Callable, Iterable
from typing import Any

from stepcast_capture.call_site import CallSite, source_line
from stepcast_capture.calls import Call

Tensor = Any
# Describes a tensor in a record: its allocation ID (0 for a host tensor), dtype, shape, size in bytes without broadcast
# dimensions, and layout (see _layout_of).
TensorFacts = tuple[int, str, tuple[int, ...], int, str]
CATEGORY_OF_PHASE = {"setup": "parameters", "forward": "activations", "recompute": "activations",
                     "backward": "workspace", "update": "workspace"}


@dataclasses.dataclass(eq=False)
class Allocation:
    number: int
    size: int
    stream: int
    category: str
    site: CallSite
    operator: str
    # Whether the allocation's contents were computed from the result of a data-parallel reduction in the current step.
    is_reduced: bool = False


@dataclasses.dataclass
class Operator:
    name: str
    stream: int
    site: CallSite
    inputs: list[TensorFacts]
    outputs: list[TensorFacts]
    arguments: dict[str, Any]
    call: Call | None = None


class SourcedWords(tuple[Any, ...]):
    """A log entry that also stores the source line that caused it. Used for host synchronizations, collectives and
    empty_cache()."""
    KINDS = ("sync", "sync_event", "sync_device", "collective", "empty_cache")
    source = ""


# A log entry. Entries other than allocations and operators are tuples of the fields of a record line, such as ("free",
# 12).
Entry = Allocation | Operator | tuple[Any, ...]


def dtype_name(tensor: Tensor) -> str:
    return str(tensor.dtype).removeprefix("torch.")


def bytes_of(tensors: Iterable[Tensor]) -> int:
    return sum(tensor.numel() * tensor.element_size() for tensor in tensors)


@functools.cache
def _layout_of(shape: tuple[int, ...], strides: tuple[int, ...]) -> str:
    """Returns "" for a contiguous tensor, "c" for channels last, "t" for a transposed matrix, and otherwise "s"."""
    def is_dense_in(order: list[int]) -> bool:
        return all(shape[dim] == 1 or strides[dim] == math.prod(shape[inner] for inner in order[index + 1:])
                   for index, dim in enumerate(order))

    dims = list(range(len(shape)))
    if is_dense_in(dims):
        return ""
    if len(dims) > 3 and is_dense_in([0, *dims[2:], 1]):
        return "c"
    return "t" if len(dims) > 1 and is_dense_in([*dims[:-2], dims[-1], dims[-2]]) else "s"


class Log:
    def __init__(self, is_on_device: Callable[[Tensor], bool]) -> None:
        self.entries: list[Entry] = []
        self.peak_bytes = self._bytes = 0
        self.training_thread = threading.get_ident()
        self._of_thread = threading.local()
        self.on_release: Callable[[int], None] = lambda key: None
        self.is_on_device = is_on_device
        # Maps the address of each live storage to its allocation, or to None if the storage is empty.
        self._live: dict[int, Allocation | None] = {}
        self._watches: dict[int, Any] = {}
        self.allocations = 0  # the number of allocations so far

    @property
    def stream(self) -> int:
        return getattr(self._of_thread, "stream", 0)

    @stream.setter
    def stream(self, number: int) -> None:
        self._of_thread.stream = number

    def is_in_other_thread(self) -> bool:
        return threading.get_ident() != self.training_thread

    def add(self, *words: Any) -> None:
        """Appends an entry with the fields `words`. Calls from threads other than the training thread are ignored,
        since their waits and events do not delay the step."""
        if self.is_in_other_thread():
            return
        if words[0] in SourcedWords.KINDS:
            words = SourcedWords(words)
            words.source = source_line()
        self.entries.append(words)

    def alive(self) -> list[Allocation]:
        return list(filter(None, list(self._live.values())))

    def allocation_of(self, tensor: Tensor) -> Allocation | None:
        return self._live.get(tensor.untyped_storage()._cdata) if self.is_on_device(tensor) else None

    def is_allocated(self, storage: Any) -> bool:
        return self._live.get(storage._cdata) is not None

    def track(self, storage: Any, site: CallSite, operator: str) -> Allocation | None:
        """Returns the allocation of `storage`, which is a new one if the storage is new or was resized."""
        key, size = storage._cdata, storage.nbytes()
        known = self._live.get(key)
        if known and known.size == size:
            return known
        if key not in self._live:
            self._watches[key] = weakref.ref(storage, lambda _: self._release(key))
        if known:
            self.free(known)
        allocation = self.allocate(size, CATEGORY_OF_PHASE[site.phase], site, operator) if size else None
        self._live[key] = allocation
        return allocation

    def allocate(self, size: int, category: str, site: CallSite, operator: str) -> Allocation:
        self.allocations += 1
        allocation = Allocation(self.allocations, size, self.stream, category, site, operator)
        self.entries.append(allocation)
        self._bytes += size
        self.peak_bytes = max(self.peak_bytes, self._bytes)
        return allocation

    def add_operator(self, name: str, site: CallSite, inputs: list[Tensor], outputs: list[Tensor],
                     arguments: dict[str, Any]) -> Operator:
        read = [self._facts_of(tensor, site, name) for tensor in inputs]
        written = [self._facts_of(tensor, site, name) for tensor in outputs]
        operator = Operator(name, self.stream, site, read, written, arguments)
        self.entries.append(operator)
        return operator

    def _facts_of(self, tensor: Tensor, site: CallSite, operator: str) -> TensorFacts:
        shape, strides = tuple(tensor.shape), tensor.stride()
        allocation = self.track(tensor.untyped_storage(), site, operator) if self.is_on_device(tensor) else None
        distinct = math.prod(size for size, stride in zip(shape, strides) if stride or not size)
        return (allocation.number if allocation else 0, dtype_name(tensor), shape, distinct * tensor.element_size(),
                _layout_of(shape, strides))

    def _release(self, key: int) -> None:
        del self._watches[key]
        self.on_release(key)
        if allocation := self._live.pop(key):
            self.free(allocation)

    def free(self, allocation: Allocation) -> None:
        self.entries.append(("free", allocation.number))
        self._bytes -= allocation.size
