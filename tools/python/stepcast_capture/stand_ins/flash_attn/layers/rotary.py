"""Stand-ins for rotary embeddings. The forward and backward passes are one kernel each, and only cos and sin are saved
for the backward pass."""
from __future__ import annotations

from typing import Any

import torch
from flash_attn.ops.triton.rotary import apply_rotary

Tensor = Any


class _Rotate(torch.autograd.Function):
    """Applies the rotary embedding to x[index] in place, or to a copy of `x` if `index` is None."""

    @staticmethod
    def forward(context: Any, x: Tensor, cos: Tensor, sin: Tensor, index: Any) -> Tensor:
        context.save_for_backward(cos, sin)
        context.index = index
        return _rotated(x, cos, sin, index)

    @staticmethod
    def backward(context: Any, gradient: Tensor) -> tuple[Any, ...]:
        cos, sin = context.saved_tensors
        return _rotated(gradient, cos, sin, context.index), None, None, None


def _rotated(x: Tensor, cos: Tensor, sin: Tensor, index: Any) -> Tensor:
    result = apply_rotary(x if index is None else x[index], cos, sin, inplace=index is not None)
    return result if index is None else x


def rotate_half(x: Tensor, interleaved: bool = False) -> Tensor:
    if interleaved:
        return torch.stack([-x[..., 1::2], x[..., ::2]], -1).flatten(-2)
    first, second = x.chunk(2, -1)
    return torch.cat([-second, first], -1)


def apply_rotary_emb(x: Tensor, cos: Tensor, sin: Tensor, interleaved: bool = False, inplace: bool = False,
                     seqlen_offsets: Any = 0, cu_seqlens: Tensor = None, max_seqlen: int | None = None) -> Tensor:
    return _Rotate.apply(x, cos, sin, ... if inplace else None)


apply_rotary_emb_func = apply_rotary_emb


def apply_rotary_emb_qkv_(qkv: Tensor, cos: Tensor, sin: Tensor, cos_k: Tensor = None, sin_k: Tensor = None,
                          interleaved: bool = False, seqlen_offsets: Any = 0, num_heads_q: int | None = None) -> Tensor:
    # Rotate only queries and keys. In a 5-D tensor, dimension 2 selects Q, K or V. In a 4-D tensor (GQA), it holds the
    # query heads, then the key heads, then the value heads.
    end = 2 if qkv.dim() == 5 else (qkv.shape[2] + num_heads_q) // 2
    return _Rotate.apply(qkv, cos, sin, (slice(None), slice(None), slice(end)))


def apply_rotary_emb_kv_(kv: Tensor, cos: Tensor, sin: Tensor, interleaved: bool = False,
                         seqlen_offsets: Any = 0) -> Tensor:
    return _Rotate.apply(kv, cos, sin, (slice(None), slice(None), 0))


class RotaryEmbedding(torch.nn.Module):
    """A stand-in for flash_attn's RotaryEmbedding. Even its private attribute names match the real class, because
    models subclass it and read its cached tables."""

    def __init__(self, dim: int, base: float = 10000.0, interleaved: bool = False, scale_base: float | None = None,
                 device: Any = None) -> None:
        super().__init__()
        self.dim, self.base, self.interleaved, self.scale_base = dim, float(base), interleaved, scale_base
        self.register_buffer("inv_freq", self._compute_inv_freq(device), persistent=False)
        self.register_buffer("scale", None if scale_base is None else torch.ones_like(self.inv_freq), persistent=False)
        self._seq_len_cached = 0
        self._cos_cached: Tensor = None
        self._sin_cached = self._cos_k_cached = self._sin_k_cached = None

    def _compute_inv_freq(self, device: Any = None) -> Tensor:
        return self.base ** (torch.arange(0, self.dim, 2, device=device, dtype=torch.float32) / -self.dim)

    def _update_cos_sin_cache(self, seqlen: int, device: Any = None, dtype: Any = None) -> None:
        table = self._cos_cached
        if table is not None and seqlen <= self._seq_len_cached and (table.device, table.dtype) == (device, dtype) \
                and not (self.training and table.is_inference()):
            return
        angles = torch.arange(seqlen, device=device).unsqueeze(1) * self._compute_inv_freq(device)
        self._seq_len_cached = seqlen
        self._cos_cached, self._sin_cached = angles.cos().to(dtype), angles.sin().to(dtype)
        if self.scale is not None:
            self._cos_k_cached, self._sin_k_cached = angles.cos().to(dtype), angles.sin().to(dtype)

    def forward(self, qkv: Tensor, kv: Tensor = None, seqlen_offset: Any = 0, max_seqlen: int | None = None,
                num_heads_q: int | None = None) -> Any:
        if max_seqlen is not None or isinstance(seqlen_offset, int):
            self._update_cos_sin_cache(max_seqlen or qkv.shape[1] + seqlen_offset, qkv.device, qkv.dtype)
        cos, sin = self._cos_cached, self._sin_cached
        if kv is None:
            return apply_rotary_emb_qkv_(qkv, cos, sin, num_heads_q=num_heads_q)
        return apply_rotary_emb(qkv, cos, sin, inplace=True), apply_rotary_emb_kv_(kv, cos, sin)
