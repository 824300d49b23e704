"""A stand-in for flash_attn's CUDA LayerNorm, which is fused with dropout and a residual add."""
from __future__ import annotations

from typing import Any

import torch
from flash_attn.ops._norm import fused_norm

Tensor = Any


def dropout_add_layer_norm(x0: Tensor, residual: Tensor, weight: Tensor, bias: Tensor, dropout_p: float, epsilon: float,
                           rowscale: Tensor = None, layerscale: Tensor = None, prenorm: bool = False,
                           residual_in_fp32: bool = False, return_dropout_mask: bool = False) -> Any:
    return fused_norm(x0, residual, weight, bias, dropout_p, prenorm, residual_in_fp32, rowscale, False,
                      layerscale=layerscale, return_dropout_mask=return_dropout_mask)


def layer_norm(x: Tensor, weight: Tensor, bias: Tensor, epsilon: float) -> Tensor:
    return dropout_add_layer_norm(x, None, weight, bias, 0.0, epsilon)


class DropoutAddLayerNorm(torch.nn.Module):
    def __init__(self, hidden_size: int, prenorm: bool = False, p: float = 0.0, eps: float = 1e-5,
                 residual_in_fp32: bool = False, device: Any = None, dtype: Any = None) -> None:
        super().__init__()
        self.prenorm, self.p, self.eps, self.residual_in_fp32 = prenorm, p, eps, residual_in_fp32
        self.weight = torch.nn.Parameter(torch.ones(hidden_size, device=device, dtype=dtype))
        self.bias = torch.nn.Parameter(torch.zeros(hidden_size, device=device, dtype=dtype))

    def reset_parameters(self) -> None:
        torch.nn.init.ones_(self.weight)
        if self.bias is not None:
            torch.nn.init.zeros_(self.bias)

    def forward(self, x0: Tensor, residual: Tensor = None) -> Any:
        return dropout_add_layer_norm(x0, residual, self.weight, self.bias, self.p if self.training else 0.0, self.eps,
                                      prenorm=self.prenorm, residual_in_fp32=self.residual_in_fp32)
