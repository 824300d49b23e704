"""Stand-ins for flash_attn's Triton LayerNorm and RMSNorm, which are fused with dropout and a residual add."""
from __future__ import annotations

from typing import Any

import torch
from flash_attn.ops._norm import fused_norm

Tensor = Any


def layer_norm_fn(x: Tensor, weight: Tensor, bias: Tensor, residual: Tensor = None, x1: Tensor = None,
                  weight1: Tensor = None, bias1: Tensor = None, eps: float = 1e-6, dropout_p: float = 0.0,
                  rowscale: Tensor = None, prenorm: bool = False, residual_in_fp32: bool = False,
                  zero_centered_weight: bool = False, is_rms_norm: bool = False, return_dropout_mask: bool = False,
                  out_dtype: Any = None, out: Tensor = None, residual_out: Tensor = None) -> Any:
    return fused_norm(x, residual, weight, bias, dropout_p, prenorm, residual_in_fp32, rowscale, True, out_dtype, x1=x1,
                      weight1=weight1, return_dropout_mask=return_dropout_mask, out=out, residual_out=residual_out)


def rms_norm_fn(x: Tensor, weight: Tensor, bias: Tensor, residual: Tensor = None, x1: Tensor = None,
                weight1: Tensor = None, bias1: Tensor = None, eps: float = 1e-6, dropout_p: float = 0.0,
                rowscale: Tensor = None, prenorm: bool = False, residual_in_fp32: bool = False,
                zero_centered_weight: bool = False, return_dropout_mask: bool = False, out_dtype: Any = None,
                out: Tensor = None, residual_out: Tensor = None) -> Any:
    return layer_norm_fn(x, weight, bias, residual, x1, weight1, bias1, eps, dropout_p, rowscale, prenorm,
                         residual_in_fp32, zero_centered_weight, True, return_dropout_mask, out_dtype, out,
                         residual_out)


class RMSNorm(torch.nn.Module):
    def __init__(self, hidden_size: int, eps: float = 1e-5, dropout_p: float = 0.0, zero_centered_weight: bool = False,
                 device: Any = None, dtype: Any = None) -> None:
        super().__init__()
        self.eps, self.zero_centered_weight = eps, zero_centered_weight
        self.drop = torch.nn.Dropout(dropout_p) if dropout_p else None
        self.weight = torch.nn.Parameter(torch.empty(hidden_size, device=device, dtype=dtype))
        self.register_parameter("bias", None)
        self.reset_parameters()

    def reset_parameters(self) -> None:
        torch.nn.init.constant_(self.weight, 0 if self.zero_centered_weight else 1)

    def forward(self, x: Tensor, residual: Tensor = None, prenorm: bool = False, residual_in_fp32: bool = False) -> Any:
        return rms_norm_fn(x, self.weight, self.bias, residual, prenorm=prenorm, residual_in_fp32=residual_in_fp32,
                           dropout_p=self.drop.p if self.drop and self.training else 0.0)
