"""Replaces flash_attn's low-level rotary embedding kernel during a capture. It has no autograd support."""
from __future__ import annotations

from typing import Any

import torch

from stepcast_capture.stand_in import launch

Tensor = Any


@torch._disable_dynamo
def apply_rotary(x: Tensor, cos: Tensor, sin: Tensor, seqlen_offsets: Any = 0, cu_seqlens: Tensor = None,
                 max_seqlen: int | None = None, interleaved: bool = False, inplace: bool = False,
                 conjugate: bool = False) -> Tensor:
    result, rotated = x if inplace else torch.empty_like(x), 2 * cos.shape[-1]
    if rotated < x.shape[-1] and not inplace:
        result[..., rotated:].copy_(x[..., rotated:])
    launch("flash_attn.rotary", [x[..., :rotated], cos, sin], [result[..., :rotated]])
    return result
