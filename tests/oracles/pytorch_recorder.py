"""Records the tensor memory, FLOPs and collectives of the PyTorch code that runs inside a `with Recorder(...)`."""
# mypy sees Debian's PyTorch 1.13, which lacks much of the API that this module uses.
# mypy: disable-error-code="attr-defined"
import collections
import contextlib
import dataclasses
import weakref
from typing import Any, Iterable, Iterator
from unittest import mock

import torch
import torch.distributed as dist
import torch.distributed._tools.fake_collectives  # noqa: F401 (registers fake kernels for the collectives)
from torch.distributed._functional_collectives import AsyncCollectiveTensor
from torch.distributed.tensor import DTensor
from torch.distributed.tensor._sharding_prop import ShardingPropagator
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils._pytree import tree_leaves

from pytorch.pytorch_scenario import Json

CATEGORIES = ("parameters", "gradients", "optimizer_state", "activations", "workspace", "communication")
PHASE_CATEGORY = {"setup": "communication", "forward": "activations", "backward": "workspace", "update": "workspace"}
# The position of the left matrix among the arguments of each GEMM operator.
GEMM_OPERAND = {"mm": 0, "bmm": 0, "_grouped_mm": 0, "addmm": 1, "baddbmm": 1}
COLLECTIVE_KINDS = {
    "_allgather_base_": "all_gather", "all_gather_into_tensor": "all_gather",
    "_reduce_scatter_base_": "reduce_scatter", "reduce_scatter_tensor": "reduce_scatter",
    "allreduce_": "all_reduce", "all_reduce": "all_reduce",
}
DTYPE_NAMES = {torch.float32: "fp32", torch.bfloat16: "bf16"}


@dataclasses.dataclass(eq=False)
class Allocation:
    """One tensor storage, with the operator and the tensor that first used it."""
    category: str
    operator: str
    shape: tuple[int, ...]
    dtype: str
    size: int = 0  # current bytes


def dtype_name(tensor: torch.Tensor) -> str:
    return DTYPE_NAMES.get(tensor.dtype, str(tensor.dtype).removeprefix("torch."))


def tensors_in(tree: Any) -> list[torch.Tensor]:
    return [leaf for leaf in tree_leaves(tree)
            if isinstance(leaf, torch.Tensor) and not isinstance(leaf, AsyncCollectiveTensor)]


def process_group_of(arguments: tuple[Any, ...]) -> dist.ProcessGroup:
    """Returns the group of a collective. Functional collectives name it; c10d's take it as their first object."""
    if isinstance(arguments[-1], str):
        return dist.distributed_c10d._resolve_process_group(arguments[-1])
    return dist.ProcessGroup.unbox(next(item for item in arguments if isinstance(item, torch.ScriptObject)))


class Recorder(TorchDispatchMode):
    """Sees every operator of one rank. The caller sets `phase` to a key of PHASE_CATEGORY as the step proceeds.

    `axes` maps the name of each process group to the axis that the report shows for its collectives.
    """

    def __init__(self, axes: dict[str, str]) -> None:
        super().__init__()
        self.phase = "setup"
        self._axes = axes
        self._live: dict[int, Allocation] = {}  # by the address of the storage object
        self._changes: list[tuple[Allocation, int]] = []  # bytes allocated (positive) or freed, in order
        self._total = self._peak = self._changes_until_peak = 0
        self._peak_at = ""
        self._gemm_flops = self._attention_flops = 0
        self._collectives: dict[tuple[str, str, int, str], list[int]] = collections.defaultdict(list)
        self._is_paused = False
        self._patches = contextlib.ExitStack()

    def add_resident(self, tensors: Iterable[torch.Tensor], category: str) -> None:
        """Counts tensors that exist before the step begins."""
        for tensor in tensors:
            local = tensor._local_tensor if isinstance(tensor, DTensor) else tensor
            self._track(local, "resident").category = category

    def end_backward(self) -> None:
        """Classifies the tensors that a backward pass has left behind as gradients."""
        for allocation in self._live.values():
            if allocation.category == "workspace":
                allocation.category = "gradients"

    def summary(self) -> Json:
        """Returns the peak memory, the FLOPs and the collectives. The bytes of a collective are its full buffer's."""
        by_category = dict.fromkeys(CATEGORIES, 0)
        for allocation, size in self._alive_at_peak().items():
            by_category[allocation.category] += size
        return {
            "peak_memory_bytes": self._peak, "peak_at": self._peak_at,
            "at_peak": {f"{category}_bytes": size for category, size in by_category.items()},
            "gemm_flops": self._gemm_flops, "attention_flops": self._attention_flops,
            "collectives": [{"kind": kind, "axis": axis, "ranks": ranks, "dtype": dtype, "count": len(sizes),
                             "bytes": sum(sizes)}
                            for (kind, axis, ranks, dtype), sizes in sorted(self._collectives.items())],
        }

    def largest(self) -> list[Json]:
        """Returns the tensors alive at the peak, grouped by origin, the largest group first."""
        groups = collections.defaultdict(list)
        for made, size in self._alive_at_peak().items():
            groups[made.category, made.operator, made.shape, made.dtype].append(size)
        return [{"category": category, "operator": operator, "shape": list(shape), "dtype": dtype, "count": len(sizes),
                 "bytes": sum(sizes)}
                for (category, operator, shape, dtype), sizes in sorted(groups.items(), key=lambda g: -sum(g[1]))]

    def __enter__(self) -> "Recorder":
        resize, propagate = torch.UntypedStorage.resize_, ShardingPropagator._propagate_tensor_meta_non_cached

        # FSDP frees and reallocates gathered weights by resizing their storages, which bypasses the dispatcher.
        def recorded_resize(storage: torch.UntypedStorage, size: int) -> None:
            resize(storage, size)
            allocation = self._live[storage._cdata]
            allocation.category, allocation.operator = "communication", "unsharded parameter"
            self._set_size(allocation, size)

        # DTensor infers the shape of a result by running the operator on unsharded tensors that no rank allocates.
        def unrecorded_propagate(*arguments: Any) -> Any:
            with self._paused():
                return propagate(*arguments)

        self._patches.enter_context(mock.patch.object(torch.UntypedStorage, "resize_", recorded_resize))
        self._patches.enter_context(
            mock.patch.object(ShardingPropagator, "_propagate_tensor_meta_non_cached", unrecorded_propagate))
        super().__enter__()
        return self

    def __exit__(self, *error: Any) -> None:
        self._patches.close()
        super().__exit__(*error)

    def __torch_dispatch__(self, func: Any, types: Any, args: tuple[Any, ...] = (), kwargs: Json | None = None) -> Any:
        if DTensor in types or AsyncCollectiveTensor in types:
            return NotImplemented  # The subclass dispatches again, with its local tensors.
        name = func._opname
        if name == "wait_tensor":
            return args[0]  # The real kernel returns its input, but the fake one allocates a copy.
        result = func(*args, **(kwargs or {}))
        if self._is_paused:
            return result
        for tensor in tensors_in(result):
            self._track(tensor, name)
        if name in GEMM_OPERAND:
            left, right = args[GEMM_OPERAND[name]], args[GEMM_OPERAND[name] + 1]
            self._gemm_flops += 2 * left.numel() * right.shape[-1]
        elif name.startswith("_scaled_dot_product"):
            self._count_attention(name, args)
        elif "c10d" in func.namespace and not name.startswith("_wrap"):
            self._count_collective(func, args, result)
        return result

    @contextlib.contextmanager
    def _paused(self) -> Iterator[None]:
        was_paused, self._is_paused = self._is_paused, True
        try:
            yield
        finally:
            self._is_paused = was_paused

    def _track(self, tensor: torch.Tensor, operator: str) -> Allocation:
        storage = tensor.untyped_storage()
        key = storage._cdata
        if key not in self._live:
            self._live[key] = Allocation(PHASE_CATEGORY[self.phase], operator, tuple(tensor.shape), dtype_name(tensor))
            weakref.finalize(storage, lambda: self._set_size(self._live.pop(key), 0))
        self._set_size(self._live[key], storage.nbytes())
        return self._live[key]

    def _set_size(self, allocation: Allocation, size: int) -> None:
        change = size - allocation.size
        if change == 0:
            return
        allocation.size = size
        self._changes.append((allocation, change))
        self._total += change
        if self._total > self._peak:
            self._peak, self._changes_until_peak = self._total, len(self._changes)
            self._peak_at = f"{self.phase}: {allocation.operator}"

    def _alive_at_peak(self) -> dict[Allocation, int]:
        sizes: dict[Allocation, int] = collections.defaultdict(int)
        for allocation, change in self._changes[:self._changes_until_peak]:
            sizes[allocation] += change
        return {allocation: size for allocation, size in sizes.items() if size}

    def _count_attention(self, name: str, args: tuple[Any, ...]) -> None:
        """Counts all scores, also the masked ones: two GEMMs forward and five backward [Dao 2023, section 4.1]."""
        gemms, (query, key) = (5, args[1:3]) if name.endswith("backward") else (2, args[:2])
        self._attention_flops += gemms * 2 * query.numel() * key.shape[-2]

    def _count_collective(self, func: Any, args: tuple[Any, ...], result: Any) -> None:
        kind, group = COLLECTIVE_KINDS[func._opname], process_group_of(args)
        buffer = max(tensors_in((args, result)), key=torch.Tensor.numel)
        if group.size() > 1:
            key = kind, self._axes[group.group_name], group.size(), dtype_name(buffer)
            self._collectives[key].append(buffer.numel() * buffer.element_size())
        # FSDP's flat buffers exist only for the collective. Tensor parallelism communicates activations in place.
        if func.namespace == "c10d" and kind != "all_reduce":
            self._track(buffer, func._opname).category = "communication"
