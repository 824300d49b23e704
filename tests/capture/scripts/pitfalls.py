"""A training loop with the pitfall that the first argument names."""
import os
import sys

import torch
import torch.distributed as dist
from torch import nn

PITFALL = sys.argv[1]


class MaskRouter(nn.Linear):
    """Counts the tokens of eight experts from a mask, as Megatron-Core does."""

    def forward(self, tokens: torch.Tensor) -> torch.Tensor:
        logits = super().forward(tokens)
        mask = torch.zeros_like(logits).int().scatter(1, logits.topk(2).indices, 1).bool()
        assert mask.sum(0).tolist() == [len(tokens) // 4] * 8
        return logits


def train(local_rank: int) -> None:
    model: nn.Module = nn.Sequential(nn.Linear(256, 256), nn.Linear(256, 256)).cuda()
    if PITFALL == "subfolder":
        import transformers
        model = transformers.CLIPTextModel.from_pretrained(".", subfolder="text_encoder").cuda()
    if PITFALL == "mask":
        model = nn.Sequential(MaskRouter(256, 8)).cuda()
    if "RANK" in os.environ and PITFALL != "alone":
        dist.init_process_group("nccl")
        if PITFALL != "unreduced":
            model = nn.parallel.DistributedDataParallel(model).to("cuda")
    optimizer = None if PITFALL == "by_hand" else torch.optim.SGD(model.parameters(), 0.1)
    torch.save(torch.arange(4), "cache.pt")
    assert torch.load("cache.pt").sum() == 6
    for step in range(100):
        rows = {"varying": 100 * (step + 1), "huge": 100_000_000, "mask": 1024}.get(PITFALL, 64)
        inputs = torch.randn(rows, 256, device="cuda")
        loss = model(inputs.long())[0].sum() if PITFALL == "subfolder" else model(inputs).sum()  # forward
        if PITFALL == "closure":  # Lightning steps in this way, and evaluates without autograd.
            with torch.inference_mode():
                nn.functional.scaled_dot_product_attention(*[inputs[None, None].half()] * 3)
            optimizer.step(lambda: loss.backward())
            continue
        if PITFALL != "no_backward":
            loss.backward()
        if optimizer is None:
            for weight in model.parameters():
                weight.data.add_(weight.grad, alpha=-0.1)
            model.zero_grad()
            continue
        if PITFALL == "branch" and loss.item() > 100:  # branch
            continue
        if PITFALL == "groups" and (model[0].weight.grad.isnan() | model[0].weight.grad.isinf()).float().max():
            continue  # DeepSpeed tests for an overflow in this way.
        for _ in range(3 if PITFALL == "groups" else 1):  # ZeRO 2 steps once for each group of weights.
            optimizer.step()  # update
        optimizer.zero_grad()
        if PITFALL == "trial" and step == 0:
            optimizer = torch.optim.AdamW(model.parameters())
        torch.save(model.state_dict(), "checkpoint.pt")


if PITFALL == "spawn":
    torch.multiprocessing.spawn(train, nprocs=4)
else:
    train(0)
