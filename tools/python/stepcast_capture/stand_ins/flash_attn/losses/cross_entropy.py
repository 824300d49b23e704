"""A stand-in for flash_attn's CrossEntropyLoss module, which runs the fused kernel and reduces its per-token losses."""
from __future__ import annotations

from typing import Any

import torch
from flash_attn.ops.triton.cross_entropy import cross_entropy_loss

Tensor = Any


class CrossEntropyLoss(torch.nn.Module):
    def __init__(self, ignore_index: int = -100, reduction: str = "mean", label_smoothing: float = 0.0,
                 logit_scale: float = 1.0, lse_square_scale: float = 0.0, inplace_backward: bool = False,
                 process_group: Any = None, return_z_loss: bool = False) -> None:
        super().__init__()
        self.ignore_index, self.reduction, self.label_smoothing = ignore_index, reduction, label_smoothing
        self.logit_scale, self.lse_square_scale, self.inplace_backward = logit_scale, lse_square_scale, inplace_backward
        self.process_group, self.return_z_loss = process_group, return_z_loss

    def _reduced(self, losses: Tensor, target: Tensor) -> Tensor:
        if self.reduction == "mean":
            return losses.sum() / (target != self.ignore_index).sum()
        return losses.sum() if self.reduction == "sum" else losses

    def forward(self, input: Tensor, target: Tensor, precomputed_lse: Tensor = None) -> Any:
        losses, z_losses = cross_entropy_loss(input, target, precomputed_lse, self.label_smoothing, self.logit_scale,
                                              inplace_backward=self.inplace_backward, process_group=self.process_group)
        loss = self._reduced(losses, target)
        return (loss, self._reduced(z_losses, target)) if self.return_z_loss else loss
