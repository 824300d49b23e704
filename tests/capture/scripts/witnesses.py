"""Training loops whose plan, batch or trained weights need a second piece of evidence. The argument names the loop."""
import copy
import os
import sys

import numpy
import torch
import torch.distributed as dist
from torch import nn
from torch.distributed import _functional_collectives as collectives
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.tensor import DTensor, Shard
from torch.utils.data import DataLoader, DistributedSampler

RANK, RANKS = int(os.environ.get("RANK", 0)), int(os.environ.get("WORLD_SIZE", 1))
if RANKS > 1:
    dist.init_process_group("nccl")


class Decoder(nn.Module):
    """Has 100 x 32 + 32 x 96 + 32 x 100 = 9,472 weights. `attend` takes and returns [batch, tokens, heads, 8]."""

    def __init__(self, attend=None, select=lambda tokens: tokens):
        super().__init__()
        self.attend, self.select = attend or attention, select
        self.embedding = nn.Embedding(100, 32)
        self.qkv, self.head = nn.Linear(32, 96, bias=False), nn.Linear(32, 100, bias=False)

    def forward(self, tokens, positions=None):
        q, k, v = self.qkv(self.embedding(self.select(tokens))).unflatten(-1, (3, 4, 8)).unbind(2)
        return self.head(self.attend(q, k, v).flatten(2)).mean()


def attention(*inputs):
    return nn.functional.scaled_dot_product_attention(*(x.transpose(1, 2) for x in inputs)).transpose(1, 2)


def train(model, batches, group=None):
    model = nn.parallel.DistributedDataParallel(model.cuda(), process_group=group) if RANKS > 1 else model.cuda()
    optimizer = torch.optim.SGD(model.parameters())
    for batch in batches:
        model(*(tensor.cuda() for tensor in (batch if isinstance(batch, (list, tuple)) else [batch]))).backward()
        optimizer.step()
        optimizer.zero_grad()


def texts(count=4, length=64):
    return torch.randint(100, (count, length), generator=torch.Generator().manual_seed(count))


def shared():
    """All ranks draw 16 samples. Rank 0 packs 2 long ones, and each other rank its share of the short ones."""
    def pack(samples):
        own = samples[:2] if RANK == 0 else samples[1 + RANK::RANKS - 1]
        return torch.cat(own)[None], torch.cat([torch.arange(len(sample)) for sample in own])[None]

    samples = [row[:64 if index % 16 < 2 else 24] for index, row in enumerate(texts(160))]
    train(Decoder(), DataLoader(samples, batch_size=16, collate_fn=pack))


def identical():
    train(Decoder(), DataLoader(texts(64), batch_size=4))


def packed():
    """Each row holds 4 documents. The dataset is sliced by rank, and has no sampler."""
    print("drawn", numpy.random.randint(1 << 30))
    own = texts(256)[int(os.environ["LOCAL_RANK"])::RANKS]
    train(Decoder(), DataLoader([(row, torch.arange(64) % 16) for row in own], batch_size=2))


def pairs():
    def batches():
        while True:
            prompts = torch.randint(100, (4, 16)).repeat(2, 1)
            yield torch.cat([prompts, torch.randint(100, (8, 16))], 1)

    models = Decoder().to("cuda:0"), Decoder().to("cuda:1")  # second GPU
    train(models[0], batches())


def ulysses():
    """Pairs of ranks read the same 4 samples, and each rank gets half of their tokens."""
    group = dist.new_subgroups(2)[0]

    def exchanged(x, scattered, gathered):
        parts = collectives.all_to_all_single_autograd(torch.stack(x.chunk(2, scattered)), None, None, group)
        return torch.cat(parts.unbind(), gathered)

    data = texts(64)
    loader = DataLoader(data, batch_size=4, sampler=DistributedSampler(data, RANKS // 2, RANK // 2))
    train(Decoder(lambda *inputs: exchanged(attention(*(exchanged(x, 2, 1) for x in inputs)), 1, 2)),
          (batch.chunk(2, 1)[RANK % 2] for batch in loader))


def translation():
    """The model derives its decoder's 16 tokens from the labels. Its loader is rebuilt after use, as by Lightning."""
    class Translator(nn.Module):
        def __init__(self):
            super().__init__()
            self.words = nn.Embedding(1000, 8)

        def forward(self, source, labels):
            return self.words(source).mean() * self.words(labels.roll(1, 1)).mean()

    loader = DataLoader(list(zip(texts(64), texts(64, 16))), batch_size=4, num_workers=2)
    next(iter(loader))
    train(Translator(), DataLoader(loader.dataset, 4, num_workers=loader.num_workers,
                                   prefetch_factor=loader.prefetch_factor))


def compiled_texts():
    """Both inputs index one table inside compiled kernels, which also read the seeds of the dropout."""
    class Matcher(nn.Module):
        def __init__(self):
            super().__init__()
            self.words = nn.Sequential(nn.Embedding(100, 8), nn.Dropout())

        def forward(self, source, target):
            return (self.words(source) @ self.words(target).mT).sum()

    train(torch.compile(Matcher()), [(texts(), texts(4, 16))] * 6)


def resharded():
    """DTensor moves the shards of the queries from the tokens to the heads."""
    mesh = init_device_mesh("cuda", (2, 2), mesh_dim_names=("dp", "tp"))

    def attend(q, k, v):
        by_tokens = DTensor.from_local(q, mesh["tp"], [Shard(1)])
        return by_tokens.redistribute(mesh["tp"], [Shard(2)]).to_local().reshape(q.shape)

    train(Decoder(attend), [texts()] * 6, mesh["dp"].get_group())


def gathered():
    """All ranks get the same 4 samples whole, and the model takes its slice. DDP uses the same process group."""
    def attend(q, *others):
        k, v = (collectives.all_gather_tensor_autograd(x.contiguous(), 1, dist.group.WORLD) for x in others)
        return attention(q, k, v)

    train(Decoder(attend, lambda tokens: tokens.chunk(RANKS, 1)[RANK]), [texts()] * 9)


def unused_dimension():
    mesh = init_device_mesh("cuda", (RANKS // 2, 2), mesh_dim_names=("dp", "tp"))  # mesh
    train(Decoder(), [texts()] * 9, mesh["dp"].get_group())


def partial_reduction():
    train(Decoder(), [texts()] * 9, dist.new_subgroups(2)[0])


def weights():
    """Two optimizers take turns, with the other's weights frozen. The second one updates master copies."""
    class Game(nn.Module):
        def __init__(self):
            super().__init__()
            self.player, self.judge = nn.Linear(16, 16, bias=False), nn.Linear(16, 8, bias=False)
            self.unused, self.reference = nn.Linear(16, 4, bias=False), nn.Linear(16, 64, bias=False)
            self.player.spare = nn.Parameter(torch.ones(7))

        def loss(self, first_view, second_view):
            torch.no_grad()(self.reference)(first_view)
            return self.judge(self.player(torch.cat([first_view, second_view]))).sum()

    game = Game().cuda()
    master = copy.deepcopy(game.judge.weight)
    optimizers = torch.optim.SGD([*game.player.parameters(), game.unused.weight]), torch.optim.SGD([master])
    for _ in range(9):
        for turn, optimizer in enumerate(optimizers):
            game.player.requires_grad_(turn == 0)
            game.judge.requires_grad_(turn == 1)
            game.loss(*torch.randn(2, 4, 16, device="cuda")).backward()
            master.grad, game.judge.weight.grad = game.judge.weight.grad, None
            optimizer.step()


globals()[sys.argv[1]]()
