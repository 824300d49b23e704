"""Stand-ins for xFormers' indexing operators, which models use to implement stochastic depth."""
from __future__ import annotations

from typing import Any

import torch

from stepcast_capture.stand_in import launch

Tensor = Any


class _ScaledIndexAdd(torch.autograd.Function):
    """Adds the scaled `source` to some rows of `x`, in place."""

    @staticmethod
    def forward(context: Any, x: Tensor, source: Tensor, scaling: Tensor) -> Tensor:
        launch("xformers.scaled_index_add", [rows := x[:len(source)], source, scaling], [rows])
        context.mark_dirty(x)
        context.save_for_backward(source, scaling)
        return x

    @staticmethod
    def backward(context: Any, gradient: Tensor) -> tuple[Tensor, ...]:
        source, scaling = context.saved_tensors
        # Autograd sums the gradient of `scaling`, which has the shape of `source`.
        others = torch.empty_like(source), None if scaling is None else scaling.new_empty(source.shape)
        launch("xformers.scaled_index_add_backward", [gradient[:len(source)], source, scaling], others)
        return gradient, *others


class _IndexSelectCat(torch.autograd.Function):
    """Copies `rows[i]` rows of each source into one flat tensor."""

    @staticmethod
    def forward(context: Any, rows: list[int], *sources: Tensor) -> Tensor:
        context.rows, context.shapes = rows, [source.shape for source in sources]
        context.sizes = [count * source.shape[1] for count, source in zip(rows, sources)]
        result = sources[0].new_empty(sum(context.sizes))
        for source, count, part in zip(sources, rows, result.split(context.sizes)):
            launch("xformers.index_select_cat", [source[:count]], [part])
        return result

    @staticmethod
    def backward(context: Any, gradient: Tensor) -> tuple[Tensor, ...]:
        results = [gradient.new_zeros(shape) for shape in context.shapes]
        for result, count, part in zip(results, context.rows, gradient.split(context.sizes)):
            launch("xformers.index_select_cat_backward", [part], [result[:count]])
        return None, *results


@torch._disable_dynamo
def scaled_index_add(input: Tensor, index: Tensor, source: Tensor, scaling: Tensor = None,
                     alpha: float = 1.0) -> Tensor:
    return _ScaledIndexAdd.apply(input, source, scaling)


@torch._disable_dynamo
def index_select_cat(sources: list[Tensor], indices: list[Tensor]) -> Tensor:
    return _IndexSelectCat.apply([len(index) for index in indices], *sources)
