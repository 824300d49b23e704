"""Counts the script's large tensors in host memory, and the memory traffic of an optimizer that runs on the CPU."""
from __future__ import annotations

import collections
import dataclasses
import weakref
from collections.abc import Iterable
from typing import Any

from stepcast_capture.log import bytes_of
from stepcast_capture.recorder import is_plain_cpu_tensor
from stepcast_capture.trained_weights import held_by
from stepcast_capture.values import is_fake, tensors_in

Tensor = Any
LEAST_BYTES = 1 << 18  # Smaller tensors are not counted.
LEAST_REPORTED_BYTES = 1 << 30  # A script that holds less, and has no CPU optimizer, gets no figure for the host.


@dataclasses.dataclass
class _Block:
    size: int
    is_pinned: bool = False
    is_state: bool = False  # It holds weights, gradients or moments of a CPU optimizer, or was computed from them.


def _size_class(size: int) -> int:
    """Returns the size class in PyTorch's caching host allocator, which rounds up to a power of two."""
    return (size - 1).bit_length()


def _traffic(func: Any, args: tuple[Any, ...], inputs: list[Tensor], outputs: list[Tensor]) -> int:
    """Returns the bytes that a CPU operator reads and writes."""
    if func.is_view or func._opname.startswith(("empty", "new_empty")):
        return 0
    if func._opname == "copy_":
        return bytes_of(inputs)
    # A fused optimizer declares that it writes the gradients, but does so only to unscale them.
    changed = [value for argument, value in zip(func._schema.arguments, args)
               if argument.alias_info and argument.alias_info.is_write and argument.name != "grads"]
    return bytes_of(inputs) + bytes_of(tensors_in(changed) or outputs)


class HostMemory:
    def __init__(self) -> None:
        self._blocks: weakref.WeakKeyDictionary[Any, _Block] = weakref.WeakKeyDictionary()
        self._pageable = self._peak = self._traffic = 0
        # The allocator never releases a pinned block, and reuses it only for its size class.
        self._pinned: collections.Counter[int] = collections.Counter()  # by the size that was first requested
        self._cached: collections.Counter[int] = collections.Counter()  # free blocks by size class
        self._has_optimizer = False
        self._steps: list[tuple[int, int]] = []  # the peak of pageable bytes and the traffic of each step

    def _block_of(self, tensor: Tensor) -> _Block | None:
        if not is_plain_cpu_tensor(tensor) or (storage := tensor.untyped_storage()).nbytes() < LEAST_BYTES:
            return None
        if (block := self._blocks.get(storage)) is None:
            block = self._blocks[storage] = _Block(storage.nbytes())
            weakref.finalize(storage, self._free, block).atexit = False
            self._pageable += block.size
        return block

    def _blocks_of(self, tensors: Iterable[Tensor]) -> list[_Block]:
        return [block for tensor in tensors if (block := self._block_of(getattr(tensor, "_local_tensor", tensor)))]

    def _free(self, block: _Block) -> None:
        if block.is_pinned:
            self._cached[_size_class(block.size)] += 1
        else:
            self._pageable -= block.size

    def pin(self, tensor: Tensor) -> None:
        if (block := self._block_of(tensor)) is None or block.is_pinned:
            return
        block.is_pinned = True
        self._pageable -= block.size
        if self._cached[_size_class(block.size)]:
            self._cached[_size_class(block.size)] -= 1
        else:
            self._pinned[block.size] += 1

    def add_operator(self, func: Any, args: tuple[Any, ...], inputs: list[Tensor], result: Any, blocks: bool) -> None:
        """Counts an operator that has a tensor in host memory. `blocks` says that it is no asynchronous copy."""
        outputs = tensors_in((result,))
        read, written = self._blocks_of(inputs), self._blocks_of(outputs)
        if not read and not written:
            return
        crosses = any(map(is_fake, inputs + outputs))
        self._peak = max(self._peak, self._pageable)
        uses_state = any(block.is_state for block in read)
        for block in written:
            block.is_state |= uses_state or crosses and self._has_optimizer
        if uses_state and not crosses:
            self._traffic += _traffic(func, args, inputs, outputs)
        elif uses_state and blocks and outputs and is_fake(outputs[0]) and outputs[0].dtype != inputs[-1].dtype:
            self._traffic += bytes_of((inputs[-1], outputs[0]))  # A blocking copy to the GPU casts on the CPU.

    def add_update(self, read: list[Tensor], written: list[Tensor]) -> None:
        """Counts an optimizer kernel that bypasses PyTorch's dispatcher."""
        self._add_state(read)
        self._traffic += bytes_of(read) + bytes_of(written)

    def add_optimizer(self, optimizer: Any) -> None:
        self._add_state([tensor for weight in held_by(optimizer) if weight.device.type == "cpu"
                         for tensor in (weight, weight.grad) if tensor is not None])

    def _add_state(self, tensors: list[Tensor]) -> None:
        for block in self._blocks_of(tensors):
            block.is_state = self._has_optimizer = True

    def finish_step(self) -> None:
        self._steps.append((max(self._peak, self._pageable), self._traffic))
        self._peak = self._traffic = 0

    def header(self, period: int) -> dict[str, Any]:
        """Returns the keys of a rank's header, for the last `period` steps."""
        steps = self._steps[-period:]
        peak, traffic = max(peak for peak, _ in steps), sum(traffic for _, traffic in steps)
        blocks = [("pageable", self._pageable, 1), ("temporary", peak - self._pageable, 1),
                  *(("pinned", size, count) for size, count in sorted(self._pinned.items()))]
        if not traffic and sum(size * count for _, size, count in blocks) < LEAST_REPORTED_BYTES:
            return {}
        return {"host_blocks": [{"kind": kind, "bytes": size, "count": count}
                                for kind, size, count in blocks if size > 0],
                "cpu_optimizer_bytes": traffic}
