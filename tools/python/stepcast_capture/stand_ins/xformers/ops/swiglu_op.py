"""A stand-in for xFormers' SwiGLU. It uses plain PyTorch operators, because the imitated xFormers release has no fused
SwiGLU kernel."""
from __future__ import annotations

from typing import Any

from torch import nn
from torch.nn.functional import linear, silu

Tensor = Any


def swiglu(x: Tensor, w1: Tensor, b1: Tensor, w2: Tensor, b2: Tensor, w3: Tensor, b3: Tensor, *,
           op: Any = None) -> Tensor:
    return linear(silu(linear(x, w1, b1)) * linear(x, w2, b2), w3, b3)


class SwiGLU(nn.Module):
    def __init__(self, in_features: int, hidden_features: int, out_features: int | None = None, bias: bool = True, *,
                 _pack_weights: bool = True) -> None:
        super().__init__()
        self.in_features, self.op = in_features, None
        self.hidden_features, self.out_features = hidden_features or in_features, out_features or in_features
        self.w12 = nn.Linear(in_features, 2 * self.hidden_features, bias) if _pack_weights else None
        if not _pack_weights:
            self.w1, self.w2 = (nn.Linear(in_features, self.hidden_features, bias) for _ in range(2))
        self.w3 = nn.Linear(self.hidden_features, self.out_features, bias)

    def forward(self, x: Tensor) -> Tensor:
        if self.w12 is None:
            return self.w3(silu(self.w1(x)) * self.w2(x))
        w1, w2 = self.w12.weight.chunk(2)
        b1, b2 = (None, None) if self.w12.bias is None else self.w12.bias.chunk(2)
        return swiglu(x, w1, b1, w2, b2, self.w3.weight, self.w3.bias)
