"""A stand-in for flash_attn's CUDA RMSNorm. It reuses the LayerNorm stand-in, which has the same memory traffic."""
from __future__ import annotations

from typing import Any

import torch
from flash_attn.ops.layer_norm import DropoutAddLayerNorm, dropout_add_layer_norm

Tensor = Any
dropout_add_rms_norm = dropout_add_layer_norm


def rms_norm(x: Tensor, weight: Tensor, epsilon: float) -> Tensor:
    return dropout_add_rms_norm(x, None, weight, None, 0.0, epsilon)


class RMSNorm(torch.nn.Module):
    def __init__(self, hidden_size: int, eps: float = 1e-5, device: Any = None, dtype: Any = None) -> None:
        super().__init__()
        self.eps = eps
        self.weight = torch.nn.Parameter(torch.ones(hidden_size, device=device, dtype=dtype))
        self.register_parameter("bias", None)

    def reset_parameters(self) -> None:
        torch.nn.init.ones_(self.weight)

    def forward(self, x: Tensor) -> Tensor:
        return rms_norm(x, self.weight, self.eps)


class DropoutAddRMSNorm(DropoutAddLayerNorm):
    def __init__(self, hidden_size: int, prenorm: bool = False, p: float = 0.0, eps: float = 1e-5,
                 residual_in_fp32: bool = False, device: Any = None, dtype: Any = None) -> None:
        super().__init__(hidden_size, prenorm, p, eps, residual_in_fp32, device, dtype)
        self.bias = None
