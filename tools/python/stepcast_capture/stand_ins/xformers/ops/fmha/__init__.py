"""A capture stub for xFormers' attention. Like xFormers, it selects FlashAttention where possible, and otherwise the
memory-efficient CUTLASS kernel."""
from __future__ import annotations

from typing import Any

import torch
from xformers.ops.fmha import cutlass, flash
from xformers.ops.fmha.attn_bias import AttentionBias, BlockDiagonalMask, LowerTriangularMask  # noqa: F401

from stepcast_capture.stand_in import ignore_option

Tensor = Any
aten = torch.ops.aten
MemoryEfficientAttentionCutlassOp = (cutlass.FwOp, cutlass.BwOp)
MemoryEfficientAttentionCutlassFwdFlashBwOp = (cutlass.FwOp, flash.BwOp)
MemoryEfficientAttentionFlashAttentionOp = (flash.FwOp, flash.BwOp)


def _packed_attention(q: Tensor, k: Tensor, v: Tensor, mask: Any, p: float, window: dict[str, int]) -> Tensor:
    sides = mask.q_seqinfo, mask.k_seqinfo
    # For packed sequences of lengths n, pass sum(n^2) / sum(n) as the sequence length. Splitting the same tokens into
    # equal sequences of that length gives the same number of attention scores.
    lengths = [round(sum(n * n for n in side.lengths) / sum(side.lengths)) for side in sides]
    return aten._flash_attention_forward(q.squeeze(0), k.squeeze(0), v.squeeze(0), *[side.seqstart for side in sides],
                                         *lengths, p, mask.is_causal, False, **window)[0].unsqueeze(0)


def _has_flash(q: Tensor, v: Tensor) -> bool:
    return q.element_size() == 2 and q.shape[-1] == v.shape[-1] <= 256 and q.shape[-1] % 8 == 0 and \
        torch.cuda.get_device_capability() >= (8, 0)


def _with_one_head_dimension(x: Tensor) -> Tensor:
    """Reshapes single-head (3-D) and grouped-head (5-D) inputs. Expanded keys and values are not copied."""
    return x.unsqueeze(2) if x.dim() == 3 else x[:, :, :, 0] if x.stride(3) == 0 else x.flatten(2, 3)


def memory_efficient_attention(query: Tensor, key: Tensor, value: Tensor, attn_bias: Any = None, p: float = 0.0,
                               scale: float | None = None, *, op: Any = None, output_dtype: Any = None) -> Tensor:
    if query.dim() != 4:
        q, k, v = map(_with_one_head_dimension, (query, key, value))
        if isinstance(attn_bias, torch.Tensor):
            attn_bias = attn_bias.unsqueeze(1) if query.dim() == 3 else attn_bias.flatten(1, 2)
        return memory_efficient_attention(q, k, v, attn_bias, p, scale, op=op).reshape(*query.shape[:-1], -1)
    mask = attn_bias if isinstance(attn_bias, AttentionBias) else AttentionBias()
    bias = attn_bias if isinstance(attn_bias, torch.Tensor) else mask._bias
    window = {"window_size_left": mask._window_size - 1, "window_size_right": 0} if mask._window_size else {}
    uses_flash = bias is None and _has_flash(query, value) and not (op and op[0] is cutlass.FwOp)
    # On Hopper, xFormers prefers FlashAttention-3, which has no dropout and needs heads of at least 64 elements.
    ignore_option("the FlashAttention-3 that xFormers selects on this GPU", uses_flash and not (p or op and op[0]) and
                  query.shape[-1] >= 64 and torch.cuda.get_device_capability() == (9, 0), "be faster")
    # PyTorch's memory-efficient operator takes neither packed sequences nor a window, so those use FlashAttention.
    is_packed = isinstance(mask, BlockDiagonalMask)
    ignore_option("xFormers' CUTLASS kernel with packed sequences or a window",
                  not uses_flash and (is_packed or window), "be slower")
    if is_packed:
        return _packed_attention(query, key, value, mask, p, window)
    if mask.is_causal and query.shape[1] != key.shape[1]:  # Only FlashAttention's diagonal ends at the bottom right.
        uses_flash = not isinstance(mask, LowerTriangularMask)
    if bias is None and (uses_flash or window):
        return aten._flash_attention_forward(query, key, value, None, None, query.shape[1], key.shape[1], p,
                                             mask.is_causal, False, scale=scale, **window)[0]
    heads = query.shape[2]  # The memory-efficient operator has no grouped heads.
    key, value = (x.repeat_interleave(heads // x.shape[2], 2) if x.shape[2] < heads else x for x in (key, value))
    q, k, v = (each.transpose(1, 2) for each in (query, key, value))
    return aten._scaled_dot_product_efficient_attention(q, k, v, bias, True, p, mask.is_causal)[0].transpose(1, 2)


def memory_efficient_attention_forward(query: Tensor, key: Tensor, value: Tensor, attn_bias: Any = None, p: float = 0.0,
                                       scale: float | None = None, *, op: Any = None,
                                       output_dtype: Any = None) -> Tensor:
    with torch.no_grad():
        return memory_efficient_attention(query, key, value, attn_bias, p, scale, op=(op, None))
