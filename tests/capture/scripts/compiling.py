"""Trains under FSDP1 in bf16, with calls of torch.compile that do and do not compile anything."""
import torch
import torch.distributed as dist
from torch import nn
from torch.distributed.fsdp import FullyShardedDataParallel, MixedPrecision


class Gate(nn.Linear):
    def forward(self, x: torch.Tensor) -> torch.Tensor:
        return super().forward(x).sigmoid() * x


class Fused(nn.Linear):
    def __init__(self, *sizes: int) -> None:
        super().__init__(*sizes)
        self.inner = sharded(Gate, True)

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        x = self.inner(x)  # This nested unit of FSDP enters other streams.
        y = super().forward(x).tanh() * torch.tensor(2.0, device=x.device)  # The tracer would fold this constant.
        return y * x if torch.cuda.is_available() else y  # This query must not break the graph.


def sharded(kind: type, use_orig_params: bool) -> nn.Module:
    return FullyShardedDataParallel(kind(64, 64), device_id=0, use_orig_params=use_orig_params,
                                    mixed_precision=MixedPrecision(param_dtype=torch.bfloat16))


@torch.compile
def never_called(x: torch.Tensor) -> torch.Tensor:
    return x.sin().cos()


dist.init_process_group("nccl")
original, flat, bypassed = models = nn.ModuleList([sharded(Fused, True), sharded(Gate, False), sharded(Gate, True)])
compiled = torch.compile(original)
skipped = torch.compile(flat)  # flat
torch.compile(bypassed)  # bypassed
optimizer = torch.optim.SGD(models.parameters())
for _ in range(6):
    bypassed(skipped(compiled(torch.randn(8, 64, device="cuda")))).sum().backward()
    optimizer.step()
    optimizer.zero_grad()
