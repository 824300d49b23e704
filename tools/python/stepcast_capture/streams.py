"""Replacements for CUDA streams and events that log every record, wait and sync. The overlap of computation and
communication then follows from the log, without framework-specific rules."""
from __future__ import annotations

import collections
import contextlib
import itertools
from typing import Any

import torch
from torch._subclasses.fake_tensor import FakeTensor

from stepcast_capture.log import Log
from stepcast_capture.patching import replace, returning

POOL_SIZE = 32  # PyTorch hands out this many streams of each priority in turn (c10/cuda/CUDAStream.cpp).


class Event:
    log: Log
    _numbers = itertools.count()
    device, cuda_event = torch.device("cuda", 0), 0

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self._number: int | None = None

    def record(self, stream: Stream | None = None) -> Event:
        if not self.log.is_in_other_thread():
            self._number = next(self._numbers)
            self.log.add("record", self._number, (stream or Stream.current()).stream_id)
        return self

    def wait(self, stream: Stream | None = None) -> None:
        if self._number is not None:
            self.log.add("wait", (stream or Stream.current()).stream_id, self._number)

    def synchronize(self) -> None:
        if self._number is not None:
            self.log.add("sync_event", self._number)

    def query(self) -> bool:
        return True

    def elapsed_time(self, end_event: Event) -> float:
        return 1.0


class Stream:
    log: Log
    _all: dict[int, Stream] = {}
    _issued: dict[int, list[int]] = collections.defaultdict(list)  # the IDs that each priority has handed out
    device, device_index, cuda_stream = torch.device("cuda", 0), 0, 0

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self.priority: int = kwargs.get("priority", args[1] if len(args) > 1 else 0)
        issued = self._issued[self.priority] if self._all else []  # The default stream is in no pool.
        self.stream_id: int = issued[-POOL_SIZE] if len(issued) >= POOL_SIZE else len(self._all)
        issued.append(self.stream_id)
        self._all[self.stream_id] = self
        self._outer: list[int] = []

    @classmethod
    def current(cls, device: Any = None) -> Stream:
        return cls._all[cls.log.stream]

    @staticmethod
    def priority_range() -> tuple[int, int]:
        return 0, -3  # PyTorch uses four priorities (c10/cuda/CUDAStream.h).

    def record_event(self, event: Event | None = None) -> Event:
        return (event or Event()).record(self)

    def wait_event(self, event: Event) -> None:
        event.wait(self)

    def wait_stream(self, stream: Stream) -> None:
        stream.record_event().wait(self)

    def synchronize(self) -> None:
        self.log.add("sync", self.stream_id)

    def query(self) -> bool:
        return True

    def is_capturing(self) -> bool:
        return False

    def __enter__(self) -> Stream:
        self._outer.append(self.log.stream)
        self.log.stream = self.stream_id
        return self

    def __exit__(self, *error: Any) -> None:
        self.log.stream = self._outer.pop()


class _CreatesStreams(type):
    """The metaclass of the stand-in for torch.Stream. isinstance() and issubclass() checks, such as Dynamo's, are
    forwarded to PyTorch's real Stream class."""

    def __call__(cls, *args: Any, **kwargs: Any) -> Stream:
        return Stream(**kwargs)

    def __instancecheck__(cls, value: Any) -> bool:
        return isinstance(value, torch._C.Stream)

    def __subclasscheck__(cls, kind: type) -> bool:
        return issubclass(kind, torch._C.Stream)


class StreamContext(contextlib.ExitStack):
    def __init__(self, stream: Stream | None) -> None:
        super().__init__()
        self.stream = stream

    def __enter__(self) -> Any:
        return self.enter_context(self.stream or contextlib.nullcontext())


def install(log: Log) -> None:
    Event.log = Stream.log = log
    default = Stream()

    def set_stream(stream: Stream | None) -> None:
        log.stream = (stream or Stream.current()).stream_id

    def record_stream(tensor: Any, stream: Stream) -> None:
        allocation = log.allocation_of(tensor)
        if allocation and allocation.stream != stream.stream_id:
            log.add("used", allocation.number)

    for module in (torch.cuda, torch.accelerator):
        replace(module, current_stream=lambda device=None: Stream.current(),
                set_stream=lambda stream: set_stream(stream), synchronize=lambda device=None: log.add("sync_device"))
    for module in (torch.cuda, torch.cuda.streams):
        replace(module, Stream=Stream, Event=Event)
    replace(torch.cuda, default_stream=returning(default), stream=lambda stream: stream or contextlib.nullcontext())
    for module in (torch.cuda, torch.cuda.memory):
        replace(module, empty_cache=lambda: log.add("empty_cache"))
    replace(torch, Event=Event, Stream=_CreatesStreams("Stream", (torch._C.Stream,), {}))
    replace(FakeTensor, record_stream=record_stream)
