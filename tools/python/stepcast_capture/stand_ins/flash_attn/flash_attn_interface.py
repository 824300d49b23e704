"""Stand-ins for the FlashAttention-2 functions. They call PyTorch's operators for the same kernels, so the recorded
calls can later be replayed and timed on a GPU."""
from __future__ import annotations

from typing import Any

import torch

from stepcast_capture.stand_in import ignore_option, known_values, unsupported

Tensor = Any
Window = tuple[int, int]


class _Unpack(torch.autograd.Function):
    """Splits a packed QKV or KV tensor. FlashAttention writes their gradients into one tensor, so no copy is made."""

    @staticmethod
    def forward(context: Any, packed: Tensor) -> Any:
        context.shape = packed.shape
        return packed.unbind(-3)

    @staticmethod
    def backward(context: Any, *gradients: Tensor) -> Tensor:
        for gradient in gradients:  # Autograd holds them until this function returns, but they never existed on a GPU.
            gradient.untyped_storage().resize_(0)
        return torch.empty(context.shape, dtype=gradients[0].dtype, device=gradients[0].device)


def _unpacked(packed: Tensor) -> Any:
    # A compiler would remove the backward kernel, because _Unpack does not read its results.
    return packed.unbind(-3) if torch.compiler.is_compiling() else _Unpack.apply(packed)


def _attend(q: Tensor, k: Tensor, v: Tensor, starts: tuple[Tensor, Tensor], lengths: tuple[int, int], dropout_p: float,
            scale: float | None, causal: bool, window: Window, softcap: float, alibi_slopes: Tensor,
            deterministic: bool, return_attn_probs: bool) -> Any:
    ignore_option("FlashAttention's softcap", softcap, "be slower")
    ignore_option("FlashAttention's alibi_slopes", alibi_slopes is not None, "be slower")
    ignore_option("FlashAttention's deterministic mode", deterministic, "be slower and need more memory")
    if q.element_size() != 2:
        raise RuntimeError(f"FlashAttention takes only fp16 and bf16, but the queries are {q.dtype}")
    if torch.cuda.get_device_capability() < (8, 0):
        raise RuntimeError("FlashAttention needs a GPU of the Ampere generation or a later one")
    head = q.shape[-1]
    if head > 256:
        raise RuntimeError(f"FlashAttention takes heads of at most 256 elements, but these have {head}")
    if head % 8:
        q, k, v = (torch.nn.functional.pad(each, (0, -head % 8)) for each in (q, k, v))
    out, logsumexp, *_, probabilities = torch.ops.aten._flash_attention_forward(
        q, k, v, *starts, *lengths, dropout_p, causal, return_attn_probs and dropout_p > 0, scale=scale,
        window_size_left=window[0], window_size_right=window[1])
    out = out[..., :head] if head % 8 else out
    return (out, logsumexp, probabilities) if return_attn_probs else out


def _length_of_equal_work(starts: Tensor, longest: int) -> int:
    """Returns the effective length of packed sequences, sum(length^2) / sum(length). Splitting the same tokens into
    sequences of that length gives the same number of attention scores. `starts` is cu_seqlens. Compiled code has no
    values, so it gets the longest length."""
    if torch.compiler.is_compiling():
        return int(longest)
    ends = known_values(starts) or [0, int(longest)]
    return round(sum((b - a) ** 2 for a, b in zip(ends, ends[1:])) / max(ends[-1], 1))


def flash_attn_func(q: Tensor, k: Tensor, v: Tensor, dropout_p: float = 0.0, softmax_scale: float | None = None,
                    causal: bool = False, window_size: Window = (-1, -1), softcap: float = 0.0,
                    alibi_slopes: Tensor = None, deterministic: bool = False, return_attn_probs: bool = False) -> Any:
    return _attend(q, k, v, (None, None), (q.shape[1], k.shape[1]), dropout_p, softmax_scale, causal, window_size,
                   softcap, alibi_slopes, deterministic, return_attn_probs)


def flash_attn_varlen_func(q: Tensor, k: Tensor, v: Tensor, cu_seqlens_q: Tensor, cu_seqlens_k: Tensor,
                           max_seqlen_q: int, max_seqlen_k: int, dropout_p: float = 0.0,
                           softmax_scale: float | None = None, causal: bool = False, window_size: Window = (-1, -1),
                           softcap: float = 0.0, alibi_slopes: Tensor = None, deterministic: bool = False,
                           return_attn_probs: bool = False, block_table: Tensor = None) -> Any:
    if block_table is not None:
        unsupported("the block_table of flash_attn_varlen_func")
    lengths = _length_of_equal_work(cu_seqlens_q, max_seqlen_q), _length_of_equal_work(cu_seqlens_k, max_seqlen_k)
    return _attend(q, k, v, (cu_seqlens_q, cu_seqlens_k), lengths, dropout_p, softmax_scale, causal, window_size,
                   softcap, alibi_slopes, deterministic, return_attn_probs)


def flash_attn_qkvpacked_func(qkv: Tensor, dropout_p: float = 0.0, softmax_scale: float | None = None,
                              causal: bool = False, window_size: Window = (-1, -1), softcap: float = 0.0,
                              alibi_slopes: Tensor = None, deterministic: bool = False,
                              return_attn_probs: bool = False) -> Any:
    q, k, v = _unpacked(qkv)
    return flash_attn_func(q, k, v, dropout_p, softmax_scale, causal, window_size, softcap, alibi_slopes, deterministic,
                           return_attn_probs)


def flash_attn_kvpacked_func(q: Tensor, kv: Tensor, dropout_p: float = 0.0, softmax_scale: float | None = None,
                             causal: bool = False, window_size: Window = (-1, -1), softcap: float = 0.0,
                             alibi_slopes: Tensor = None, deterministic: bool = False,
                             return_attn_probs: bool = False) -> Any:
    k, v = _unpacked(kv)
    return flash_attn_func(q, k, v, dropout_p, softmax_scale, causal, window_size, softcap, alibi_slopes, deterministic,
                           return_attn_probs)


def flash_attn_varlen_qkvpacked_func(qkv: Tensor, cu_seqlens: Tensor, max_seqlen: int, dropout_p: float = 0.0,
                                     softmax_scale: float | None = None, causal: bool = False,
                                     window_size: Window = (-1, -1), softcap: float = 0.0, alibi_slopes: Tensor = None,
                                     deterministic: bool = False, return_attn_probs: bool = False) -> Any:
    q, k, v = _unpacked(qkv)
    return flash_attn_varlen_func(q, k, v, cu_seqlens, cu_seqlens, max_seqlen, max_seqlen, dropout_p, softmax_scale,
                                  causal, window_size, softcap, alibi_slopes, deterministic, return_attn_probs)


def flash_attn_varlen_kvpacked_func(q: Tensor, kv: Tensor, cu_seqlens_q: Tensor, cu_seqlens_k: Tensor,
                                    max_seqlen_q: int, max_seqlen_k: int, dropout_p: float = 0.0,
                                    softmax_scale: float | None = None, causal: bool = False,
                                    window_size: Window = (-1, -1), softcap: float = 0.0, alibi_slopes: Tensor = None,
                                    deterministic: bool = False, return_attn_probs: bool = False) -> Any:
    k, v = _unpacked(kv)
    return flash_attn_varlen_func(q, k, v, cu_seqlens_q, cu_seqlens_k, max_seqlen_q, max_seqlen_k, dropout_p,
                                  softmax_scale, causal, window_size, softcap, alibi_slopes, deterministic,
                                  return_attn_probs)
