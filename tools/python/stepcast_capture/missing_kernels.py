"""Shape functions for operators that cannot run on fake tensors because PyTorch has no meta kernel for them."""
from __future__ import annotations

from collections.abc import Callable
from typing import Any

import torch

Tensor = Any
aten = torch.ops.aten


def _statistics(x: Tensor, *others: Any) -> tuple[Tensor, Tensor]:
    """Returns the two per-channel statistics of a batch norm (mean and inverse standard deviation) as empty tensors.
    They are fp32 for 16-bit inputs."""
    dtype = torch.promote_types(x.dtype, torch.float32)
    return x.new_empty(x.shape[1], dtype=dtype), x.new_empty(x.shape[1], dtype=dtype)


def _reduced_gradients(gradient: Tensor, x: Tensor, mean: Tensor, deviation: Tensor, weight: Tensor | None,
                       of_input: bool, of_weight: bool, of_bias: bool) -> tuple[Tensor | None, ...]:
    wanted = ((mean, of_input), (mean, of_input), (weight, of_weight), (weight, of_bias))
    return tuple(torch.empty_like(mean if like is None else like) if is_wanted else None for like, is_wanted in wanted)


def _gru_cell(input_gates: Tensor, hidden_gates: Tensor, state: Tensor, *biases: Tensor) -> tuple[Tensor, Tensor]:
    return torch.empty_like(state), state.new_empty(state.shape[0], 5 * state.shape[1])


def _gru_cell_backward(gradient: Tensor, workspace: Tensor, has_bias: bool) -> tuple[Tensor | None, ...]:
    rows, width = gradient.shape
    biases = [gradient.new_empty(3 * width) if has_bias else None for _ in range(2)]
    return gradient.new_empty(rows, 3 * width), gradient.new_empty(rows, 3 * width), torch.empty_like(gradient), *biases


def _sampled_grid(x: Tensor, grid: Tensor) -> Tensor:
    return x.new_empty(*x.shape[:2], *grid.shape[1:3])


def _like_first(x: Tensor, *others: Any) -> Tensor:
    return torch.empty_like(x)


# Maps an operator to a function that builds its fake results. PyTorch's own modules and functions call these operators
# on a GPU. All except _sparse_addmm are GPU-only.
RESULTS: dict[Any, Callable[..., Any]] = {
    aten._sparse_addmm.default: lambda bias, sparse, dense, **scales: dense.new_empty(sparse.shape[0], dense.shape[1]),
    aten.batch_norm_stats.default: _statistics,
    aten.batch_norm_gather_stats.default: _statistics,
    aten.batch_norm_gather_stats_with_counts.default: _statistics,
    aten.batch_norm_elemt.default: _like_first,
    aten.batch_norm_backward_reduce.default: _reduced_gradients,
    aten.batch_norm_backward_elemt.default: _like_first,
    aten._thnn_fused_gru_cell.default: _gru_cell,
    aten._thnn_fused_gru_cell_backward.default: _gru_cell_backward,
    aten.cudnn_grid_sampler.default: _sampled_grid,
    aten.cudnn_grid_sampler_backward.default: lambda x, grid, gradient: (torch.empty_like(x), torch.empty_like(grid)),
    **{getattr(getattr(aten, name), overload): lambda *arguments: False for overload in ("default", "Tensor")
       for name in ("_use_cudnn_ctc_loss", "_use_miopen_ctc_loss") if hasattr(aten, name)},
}
MAX_BYTES_ON_THE_CPU = 1 << 30


def changes_only_its_arguments(func: Any) -> bool:
    """Returns whether the operator works in place and returns either nothing or its first argument, as a fused
    optimizer does."""
    return bool(func._schema.is_mutable and (not func._schema.returns or func._opname.endswith("_")))


def runs_on_the_cpu(func: Any, inputs: list[Tensor]) -> bool:
    """Returns whether the output shapes can be found by running the operator on the CPU, which requires a CPU kernel
    and small enough inputs."""
    return bool(torch._C._dispatch_has_kernel_for_dispatch_key(func.name(), "CPU") and
                sum(tensor.numel() * tensor.element_size() for tensor in inputs) <= MAX_BYTES_ON_THE_CPU)
