"""A capture stub for flash-attn's cross-entropy kernel. The kernel saves the logits for the backward pass without
upcasting them, and can overwrite them with their gradient."""
from __future__ import annotations

from typing import Any

import torch

from stepcast_capture.stand_in import launch

Tensor = Any


class _CrossEntropy(torch.autograd.Function):
    @staticmethod
    def forward(context: Any, logits: Tensor, labels: Tensor, has_logsumexp: bool, in_place: bool,
                group: Any) -> tuple[Tensor, Tensor]:
        losses, z_losses, logsumexp = (logits.new_empty(logits.shape[0], dtype=torch.float32) for _ in range(3))
        launch("flash_attn.cross_entropy", [None if has_logsumexp else logits, labels], [losses, z_losses, logsumexp])
        shards = 1 if group is None else torch.distributed.get_world_size(group)
        if shards > 1:  # Each rank has the logits of a shard of the vocabulary.
            gathered = logsumexp.new_empty(shards * logits.shape[0])
            torch.distributed.all_gather_into_tensor(gathered, logsumexp, group)
            torch.distributed.all_reduce(losses, group=group)
            logsumexp = gathered.view(shards, -1).logsumexp(0)
            losses += logsumexp
        context.save_for_backward(logits, labels, logsumexp)
        context.mark_non_differentiable(z_losses)
        context.in_place = in_place
        return losses, z_losses

    @staticmethod
    def backward(context: Any, of_losses: Tensor, of_z_losses: Tensor) -> tuple[Any, ...]:
        logits, *others = context.saved_tensors
        gradient = logits if context.in_place else torch.empty_like(logits)
        launch("flash_attn.cross_entropy_backward", [logits, of_losses, *others], [gradient])
        return gradient, None, None, None, None


@torch._disable_dynamo
def cross_entropy_loss(logits: Tensor, labels: Tensor, precomputed_lse: Tensor = None, label_smoothing: float = 0.0,
                       logit_scale: float = 1.0, lse_square_scale: float = 0.0, ignore_index: int = -100,
                       inplace_backward: bool = False, process_group: Any = None) -> tuple[Tensor, Tensor]:
    has_logsumexp = precomputed_lse is not None and logit_scale == 1 and not label_smoothing
    return _CrossEntropy.apply(logits, labels, has_logsumexp, inplace_backward, process_group)
