"""The functions that patches copy into a script, without their annotations. stepcast itself never imports this file.

No reading of a source shows what all later steps do to an object. These functions therefore test the premise of an edit
whenever the edited code runs, and the script's original statements take over if it does not hold.
"""
from typing import Any

import torch


def fused_attention(q: Any, k: Any, dims: Any = 4, scale: Any = 1.0, fills: Any = (), dropout: Any = 0.0,
                    softmax: Any = None, linears: Any = (), dtypes: Any = ()) -> Any:
    """Returns attend(v, *masks), which runs SDPA, or None if SDPA would compute something else in this call."""
    def is_plain(module: Any, kind: Any) -> bool:
        hooks = ("_forward_hooks", "_forward_pre_hooks", "_backward_hooks", "_backward_pre_hooks")
        return type(module) is kind and "forward" not in module.__dict__ and \
            not any(getattr(module, each) or getattr(torch.nn.modules.module, "_global" + each) for each in hooks)

    def attend(v: Any, *masks: Any) -> Any:  # A mask is True where it hides a key.
        query, seen, empty = q, None, None
        for mask in masks:
            seen = ~mask if seen is None else seen & ~mask
        if seen is not None:
            seen = seen[(None,) * (4 - seen.dim())]
            empty = ~seen.any(-1, keepdim=True)
            if fills[0] > float("-inf"):  # A query whose keys are all hidden weighs them equally.
                query, seen, empty = q.masked_fill(empty, 0), seen | empty, None
        operands = [each[(None,) * (4 - each.dim())] for each in (query, k, v)]
        is_mixed = q.dtype != v.dtype and not torch.is_autocast_enabled(q.device.type)
        operands = [each.to(torch.promote_types(q.dtype, v.dtype)) for each in operands] if is_mixed else operands
        y = torch.nn.functional.scaled_dot_product_attention(*operands, seen, dropout, scale=scale)
        y = y.to(v.dtype if is_mixed else y.dtype, memory_format=torch.contiguous_format, copy=True)
        if empty is not None:  # With a fill of -inf, such a query gets NaN, whereas SDPA returns zeros.
            y = y * torch.where(empty, float("nan"), 1.0).to(y.dtype)
        return y if dims == 4 else y.squeeze(0)

    if is_plain(dropout, torch.nn.Dropout):
        dropout = dropout.p if dropout.training else 0.0
    holds = all(isinstance(each, (int, float)) for each in (scale, dropout, *fills)) and dropout < 1 and scale > 0 and \
        isinstance(q, torch.Tensor) and q.dim() == k.dim() == dims and q.numel() * k.numel() > 0 and \
        all(each == fills[0] and each <= -1e8 for each in fills) and \
        (softmax is None or is_plain(softmax, torch.nn.Softmax) and softmax.dim in (-1, dims - 1)) and \
        all(is_plain(each, torch.nn.Linear) for each in linears) and \
        all(each in (q.dtype, torch.float32) for each in dtypes) and not torch.overrides.has_torch_function((q, k))
    return attend if holds else None


def are_containers(*values: Any) -> bool:
    """Returns whether reading the items of `values` ahead of time has no effect, as it may have for a generator."""
    return all(hasattr(each, "__len__") and type(each).__module__.split(".")[0] in ("builtins", "collections", "torch")
               for each in values)


def are_independent(lists: Any, numbers: Any, factors: Any) -> bool:
    """Returns whether all operands share no memory, so that they can be updated in any order. They must be fp32 or
    fp64, since torch._foreach_mul_() may round its factor to 16 bits."""
    scalars = [each for each in factors if not isinstance(each, (int, float))]
    tensors = [each for values in lists for each in values] + scalars
    return all(isinstance(each, (int, float)) for each in numbers) and \
        not torch.overrides.has_torch_function(tensors) and \
        all(torch.is_tensor(each) and each.dtype in (torch.float32, torch.float64) and
            each.layout == torch.strided and each.device == tensors[0].device for each in tensors) and \
        all(each.dim() == 0 for each in scalars) and len({each.untyped_storage() for each in tensors}) == len(tensors)
