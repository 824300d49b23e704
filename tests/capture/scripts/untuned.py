"""untuned.py MODEL EDIT...: a wasteful script. Each EDIT is made as a user would, at the line that names it.

tests/advice/records has captures of it, which tests/advice/capture-records writes.
"""
import contextlib
import os
import sys
from typing import Any

import torch
import torch.nn.functional as F
from torch import nn
from torch.utils.checkpoint import checkpoint

KIND, *EDITS = sys.argv[1:]
HIDDEN, HEADS, TOKENS = 2048 if KIND == "fsdp" else 512, 8, 1024
VOCABULARY = 8064 if "pad_size" in EDITS else 8001


class Block(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.norm, self.qkv, self.out = nn.LayerNorm(HIDDEN), nn.Linear(HIDDEN, 3 * HIDDEN), nn.Linear(HIDDEN, HIDDEN)
        self.mlp = nn.Sequential(nn.LayerNorm(HIDDEN), nn.Linear(HIDDEN, 4 * HIDDEN), nn.GELU(),
                                 nn.Linear(4 * HIDDEN, HIDDEN), nn.Dropout(0.1))
        self.register_buffer("future", torch.ones(TOKENS, TOKENS, dtype=torch.bool).triu(1))

    def forward(self, x: Any) -> Any:
        q, k, v = (each.unflatten(2, (HEADS, -1)).transpose(1, 2) for each in self.qkv(self.norm(x)).chunk(3, 2))
        if "sdpa" in EDITS:
            y = F.scaled_dot_product_attention(q, k, v, is_causal=True)
        else:
            scores = q @ k.mT / q.shape[-1] ** 0.5  # sdpa
            y = scores.masked_fill(self.future, -torch.inf).softmax(-1) @ v
        x = x + self.out(y.transpose(1, 2).flatten(2))
        return x + self.mlp(x)


class Decoder(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.embedding, self.head = nn.Embedding(VOCABULARY, HIDDEN), nn.Linear(HIDDEN, VOCABULARY, bias=False)
        self.blocks = nn.ModuleList(Block() for _ in range(4))

    def forward(self, tokens: Any) -> Any:
        x = self.embedding(tokens)
        for block in self.blocks:
            x = checkpoint(block, x, use_reentrant=False) if "checkpointing" in EDITS else block(x)
        return self.head(x).flatten(0, 1)  # pad_size


def convolutions() -> Any:
    layers = [nn.Sequential(nn.Conv2d(channels, 64, 3, padding=1, bias=False), nn.BatchNorm2d(64), nn.ReLU())
              for channels in (8, 64, 64, 64)]
    return nn.Sequential(*layers, nn.AdaptiveAvgPool2d(1), nn.Flatten())


if KIND in ("ddp", "fsdp"):
    torch.distributed.init_process_group("nccl")
    torch.cuda.set_device(int(os.environ["LOCAL_RANK"]))
model = (convolutions() if KIND == "images" else Decoder()).cuda()
if "channels_last" in EDITS:
    model.to(memory_format=torch.channels_last)
if KIND == "ddp":
    model = nn.parallel.DistributedDataParallel(model)
if KIND == "fsdp":
    from torch.distributed.fsdp import fully_shard
    fully_shard(model)  # fsdp_wrap
if "compile" in EDITS:
    model.forward = torch.compile(model.forward)
cross_entropy = torch.compile(lambda x, y: F.cross_entropy(x, y)) if "compile_loss" in EDITS else F.cross_entropy
weights = list(model.parameters())
averages = [weight.detach().clone() for weight in weights] if KIND == "decoder" else []
if "shard_optimizer" in EDITS:
    from torch.distributed.optim import ZeroRedundancyOptimizer
    optimizer = ZeroRedundancyOptimizer(weights, torch.optim.AdamW)
else:
    optimizer = torch.optim.AdamW(weights, fused="fused_optimizer" in EDITS or None)  # fused_optimizer shard_optimizer
for step in range(10):  # channels_last compile checkpointing
    for is_last in (False, False, True) if KIND == "ddp" else (True,):
        shape = {"images": (128,), "decoder": (16, TOKENS)}.get(KIND, (2, TOKENS))
        labels = torch.randint(64, shape, device="cuda")
        batch = torch.randn(128, 8, 128, 128, device="cuda") if KIND == "images" else labels
        with model.no_sync() if "no_sync" in EDITS and not is_last else contextlib.nullcontext():
            with torch.autocast("cuda", torch.bfloat16, enabled="autocast" in EDITS):
                loss = cross_entropy(model(batch), labels.flatten())  # autocast no_sync compile_loss
            loss.backward()
    if averages and "host_reads" in EDITS:
        largest = torch.stack([weight.grad.max() for weight in weights]).max().item()
    elif averages:
        largest = max(weight.grad.max().item() for weight in weights)  # host_reads
    optimizer.step()
    optimizer.zero_grad()
    with torch.no_grad():
        if "loop_over_weights" in EDITS:
            torch._foreach_mul_(averages, 0.99)
            torch._foreach_add_(averages, weights, alpha=0.01)
        else:
            for average, weight in zip(averages, weights):
                average.mul_(0.99).add_(weight, alpha=0.01)  # loop_over_weights
