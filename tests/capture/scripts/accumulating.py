"""A wasteful DDP script with two parameter groups. On CPUs it trains a small model for real, and prints its losses."""
import math

import torch
import torch.distributed as dist
import torch.nn.functional as F
from torch import nn

DEVICE = "cuda" if torch.cuda.is_available() else "cpu"
HIDDEN, TOKENS, VOCABULARY = (1024, 1024, 32768) if DEVICE == "cuda" else (128, 16, 64)


class Block(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.norm, self.qkv = nn.LayerNorm(HIDDEN), nn.Linear(HIDDEN, 3 * HIDDEN)
        self.register_buffer("past", torch.ones(TOKENS, TOKENS).tril())

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        q, k, v = (each.unflatten(2, (-1, 64)).transpose(1, 2) for each in self.qkv(self.norm(x)).chunk(3, 2))
        scores = q @ k.transpose(-2, -1) / math.sqrt(64)
        scores = scores.masked_fill(self.past == 0, float("-inf"))
        y = F.softmax(scores, dim=-1) @ v
        return x + y.transpose(1, 2).flatten(2)


class Decoder(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.embedding, self.head = nn.Embedding(VOCABULARY, HIDDEN), nn.Linear(HIDDEN, VOCABULARY)
        self.blocks = nn.Sequential(Block(), Block())

    def forward(self, tokens: torch.Tensor) -> torch.Tensor:
        return self.head(self.blocks(self.embedding(tokens)))


def main() -> None:
    dist.init_process_group("nccl" if DEVICE == "cuda" else "gloo")
    torch.manual_seed(0)
    model: nn.Module = Decoder().to(DEVICE)
    model = nn.parallel.DistributedDataParallel(model)
    optimizer = torch.optim.AdamW([{"params": [p for p in model.parameters() if p.dim() > 1], "weight_decay": 0.1},
                                   {"params": [p for p in model.parameters() if p.dim() == 1], "weight_decay": 0}])
    torch.manual_seed(dist.get_rank())
    for index in range(16):
        tokens = torch.randint(VOCABULARY, (8, TOKENS), device=DEVICE)
        logits = model(tokens)
        loss = F.cross_entropy(logits.float().flatten(0, 1), tokens.flatten())
        loss.backward()
        if (index + 1) % 2 == 0:
            optimizer.step()
            optimizer.zero_grad()
            if dist.get_rank() == 0:
                print("loss", loss.item())


main()
