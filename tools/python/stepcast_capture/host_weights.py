"""Skips the initialization of large weights on the CPU. Pages that are never written take no memory."""
from __future__ import annotations

import ctypes
import mmap
import re
import weakref
from typing import Any

import torch

from stepcast_capture.values import MAX_FLOATS, tensors_in, tests_finiteness

Tensor = Any
LEAST_ELEMENTS = 1 << 16
LEAST_MAPPED_ZEROS = 1 << 24
_LIBC = ctypes.CDLL(None)


def _mapped_zeros(name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Tensor | None:
    """If the operator creates a large 1-D CPU tensor of zeros, returns such a tensor backed by an anonymous mapping,
    which uses no memory until it is written. Otherwise returns None.

    A CPU-offloaded optimizer creates such tensors for its gradients and moments, which together may exceed this
    machine's memory.
    """
    if name == "zeros_like" and args[0].layout == torch.strided:
        shape, dtype, device = args[0].shape, args[0].dtype, args[0].device
    elif name == "zeros" or name == "full" and isinstance(args[1], float) and args[1] == 0:
        shape, dtype, device = args[0], torch.get_default_dtype(), torch.device("cpu")
    else:
        return None
    dtype, device = kwargs.get("dtype") or dtype, kwargs.get("device") or device
    if len(shape) != 1 or shape[0] < LEAST_MAPPED_ZEROS or device.type != "cpu" or "out" in kwargs:
        return None
    return torch.frombuffer(mmap.mmap(-1, shape[0] * dtype.itemsize, mmap.MAP_PRIVATE), dtype=dtype)


def _discard(start: int, size: int) -> None:
    """Makes memory read as zeros, and releases its whole pages. A reused block would otherwise hold old data, whose
    NaNs could end the script."""
    head = min(-start % mmap.PAGESIZE, size)
    pages, tail = divmod(size - head, mmap.PAGESIZE)
    ctypes.memset(start, 0, head)
    ctypes.memset(start + size - tail, 0, tail)
    _LIBC.madvise(ctypes.c_void_p(start + head), ctypes.c_size_t(pages * mmap.PAGESIZE), mmap.MADV_DONTNEED)


class HostWeights:
    def __init__(self) -> None:
        self._storages: weakref.WeakSet[Any] = weakref.WeakSet()  # the storages whose initialization was skipped
        self._guessed: weakref.WeakSet[Any] = weakref.WeakSet()  # the storages that were computed from unknown values
        self._random: weakref.WeakSet[Any] = weakref.WeakSet()  # the storages that depend on skipped random numbers

    @staticmethod
    def is_large(tensor: Tensor) -> bool:
        return bool(tensor.numel() >= LEAST_ELEMENTS and tensor.is_floating_point())

    def lacks_values(self, tensor: Tensor) -> bool:
        return tensor.layout == torch.strided and tensor.untyped_storage() in self._storages

    def without_values(self, tensor: Tensor) -> Tensor:
        """Marks `tensor`, all of which a skipped operator would have overwritten."""
        storage = tensor.untyped_storage()
        # A storage that cannot be resized has another owner, such as a NumPy array or a mapped file.
        if storage not in self._storages and tensor.is_cpu and tensor.nbytes == storage.nbytes() and \
                storage.resizable():
            _discard(storage.data_ptr(), storage.nbytes())
        self._storages.add(storage)
        return tensor

    def is_random(self, tensor: Tensor) -> bool:
        return tensor.layout == torch.strided and tensor.untyped_storage() in self._random

    def is_unknown(self, tensor: Tensor) -> bool:
        return self.lacks_values(tensor) or self.is_random(tensor) or \
            tensor.layout == torch.strided and tensor.untyped_storage() in self._guessed

    def follow_random(self, name: str, args: tuple[Any, ...], inputs: list[Tensor], result: Any) -> None:
        """Marks results of any size that depend on skipped random numbers, which are all taken to be finite."""
        if any(map(self.is_random, inputs)) and not re.search("^new_|_like$", name) and \
                not tests_finiteness(name, args):
            self._random.update(each.untyped_storage() for each in tensors_in([result]) if each.layout == torch.strided)

    def guessed(self, result: Any) -> Any:
        """Returns `result`, whose larger tensors stay unknown if they are copied to the GPU."""
        self._guessed.update(each.untyped_storage() for each in tensors_in([result]) if each.layout == torch.strided
                             and each.numel() > MAX_FLOATS)
        return result

    def run(self, func: Any, args: tuple[Any, ...], kwargs: dict[str, Any], inputs: list[Tensor]) -> Any:
        """Runs an operator on CPU tensors. To save memory, skips the random initialization of large tensors, as well as
        later in-place updates and copies of those tensors."""
        if (zeros := _mapped_zeros(func._opname, args, kwargs)) is not None:
            return zeros
        if not inputs or func.is_view or inputs[0].device.type != "cpu" or not self.is_large(inputs[0]):
            return func(*args, **kwargs)
        name = func._opname
        if name in ("normal_", "uniform_"):
            self._random.add(args[0].untyped_storage())
            return self.without_values(args[0])
        if not any(map(self.lacks_values, inputs)):
            return func(*args, **kwargs)
        if name == "copy_":
            return self.without_values(args[0])
        if name.endswith("_") and not name.startswith("_") and torch.Tag.inplace_view not in func.tags:
            self._storages.add(args[0].untyped_storage())  # An update such as index_put_ keeps the other elements.
            return args[0]
        if name in ("clone", "_to_copy"):
            options = {key: kwargs[key] for key in ("dtype", "device", "memory_format") if kwargs.get(key) is not None}
            return self.without_values(torch.empty_like(args[0], **options))
        return func(*args, **kwargs)
