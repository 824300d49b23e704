"""A stand-in for the fused dropout, residual add and norm kernel. It serves flash_attn's CUDA and Triton versions."""
from __future__ import annotations

from typing import Any

import torch

from stepcast_capture.stand_in import launch, unsupported

Tensor = Any


class _Norm(torch.autograd.Function):
    """A fused residual add and norm. Returns the normalized tensor and the sum before normalization, and saves that sum
    for the backward pass. Without dropout, row scales or a residual, the sum is `x` itself."""

    @staticmethod
    def forward(context: Any, x: Tensor, residual: Tensor, weight: Tensor, bias: Tensor, sum_dtype: Any, out_dtype: Any,
                has_mask: bool, shares_gradient: bool) -> tuple[Tensor, Tensor]:
        y = torch.empty_like(x, dtype=out_dtype)
        total = None if sum_dtype is None else torch.empty_like(x, dtype=sum_dtype)
        mask = torch.empty_like(x, dtype=torch.uint8) if has_mask else None
        statistics = x.new_empty(x.shape[:-1], dtype=torch.float32)
        launch("flash_attn.norm", [x, residual, weight, bias], [y, total, mask, statistics])
        total = x if total is None else total
        context.set_materialize_grads(False)
        context.save_for_backward(total, weight, bias, mask, statistics)
        context.dtypes = x.dtype, None if residual is None else residual.dtype
        context.shares_gradient = shares_gradient
        return y, total

    @staticmethod
    def backward(context: Any, of_y: Tensor, of_total: Tensor) -> tuple[Any, ...]:
        total, weight, bias, mask, statistics = context.saved_tensors
        dtype, residual_dtype = context.dtypes
        of_x = torch.empty_like(total, dtype=dtype)
        is_shared = residual_dtype == dtype and context.shares_gradient
        of_residual = None if is_shared or residual_dtype is None else torch.empty_like(total, dtype=residual_dtype)
        of_weights = [None if each is None else torch.empty_like(each) for each in (weight, bias)]
        launch("flash_attn.norm_backward", [of_y, of_total, total, weight, mask, statistics],
               [of_x, of_residual, *of_weights])
        return of_x, of_x if is_shared else of_residual, *of_weights, None, None, None, None


@torch._disable_dynamo
def fused_norm(x: Tensor, residual: Tensor, weight: Tensor, bias: Tensor, dropout_p: float, prenorm: bool,
               residual_in_fp32: bool, rowscale: Tensor, is_triton: bool, out_dtype: Any = None,
               **uncovered: Any) -> Any:
    """Runs the fused norm. The CUDA kernel saves the dropout mask, and gives `x` and `residual` separate gradients even
    if they are equal. `uncovered` holds unsupported arguments, which must be None or False."""
    for name, value in uncovered.items():
        if value is not None and value is not False:
            unsupported(f"the argument {name} of flash_attn's norms")
    sum_dtype = residual.dtype if residual is not None else torch.float32 if residual_in_fp32 else x.dtype
    is_unscaled = not dropout_p and rowscale is None
    if residual is None and sum_dtype == x.dtype and is_unscaled:
        sum_dtype = None
    y, total = _Norm.apply(x, residual, weight, bias, sum_dtype, out_dtype, not is_triton and dropout_p > 0,
                           is_triton and is_unscaled)
    return (y, total) if prenorm else y
