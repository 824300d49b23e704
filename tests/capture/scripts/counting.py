"""Training loops whose batch, steps or memory are easy to get wrong. The argument names the loop."""
import itertools
import queue
import sys
import threading

import torch
import torch.distributed as dist
from torch import nn
from torch.utils.data import DataLoader, IterableDataset, get_worker_info


def train(model, losses):
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
    for loss in losses:
        loss.backward()
        optimizer.step()
        optimizer.zero_grad()


def linear(width=64):
    return nn.Linear(width, width).cuda()


def language_model():
    return nn.Sequential(nn.Embedding(100, 64), nn.Linear(64, 100)).cuda()


def rows(count=8, width=64):
    return torch.randn(count, width, device="cuda")


def text():
    return torch.randint(100, (4, 32), device="cuda")


def reference():
    model = language_model()
    train(model, ((torch.no_grad()(model)(text()) - model(text())).sum() for _ in range(9)))


def pairs():
    model = language_model()
    loader = DataLoader(torch.randint(100, (64, 2, 32)), batch_size=4)
    train(model, (model(batch.flatten(0, 1).cuda()).sum() for batch in loader))


def twice():
    model = linear()
    train(model, ((model(x) - model(x + 1)).sum() for x in itertools.repeat(rows(), 9)))


def coarse_and_fine():
    coarse, fine = models = nn.ModuleList([linear(), linear()])
    train(models, ((coarse(rows()) + fine(rows()) + fine(rows())).sum() for _ in range(9)))


def reads_ahead():
    model, loader = linear(), DataLoader(torch.randn(24, 64), batch_size=8)
    train(model, (model(x.cuda()).sum() for _ in range(9) for x in list(loader)))


def columns():
    class Towers(nn.Module):
        def __init__(self):
            super().__init__()
            self.encoder = language_model()

        def forward(self, texts, mask):
            return sum(self.encoder(each).sum() for each in texts) * mask.sum()

    model = Towers()
    train(model, (model([text(), text(), text()], text()) for _ in range(9)))


def users():
    model = language_model()
    train(model, (model(ids.cuda()).sum() for ids in DataLoader(torch.randint(100, (999,)), batch_size=50)))


def nodes():
    model, graphs = language_model(), [torch.randint(100, (7,)) for _ in range(99)]
    train(model, (model(ids.cuda()).sum() for ids in DataLoader(graphs, batch_size=5, collate_fn=torch.cat)))


def triples():
    class Scores(nn.ModuleList):
        def forward(self, ids):
            return self[0](ids[:, 0]) * self[1].weight[ids[:, 1]] * self[0](ids[:, 2])

    model = Scores([nn.Embedding(100, 64), nn.Embedding(100, 64)]).cuda()
    train(model, (model(ids.cuda()).sum() for ids in DataLoader(torch.randint(100, (999, 3)), batch_size=50)))


def arrays():
    class Uploads(nn.Embedding):
        def forward(self, users, histories):
            return super().forward(torch.LongTensor(histories).cuda())

    model, histories = Uploads(100, 64).cuda(), torch.randint(100, (4, 32)).numpy()
    train(model, (model(histories[:, 0], histories).sum() for _ in range(9)))


def rollouts():
    def losses():
        while True:
            for _ in range(12):
                torch.no_grad()(agent.mean)(rows(1))  # rollout
            for _ in range(4):
                x = rows().requires_grad_()
                slope, = torch.autograd.grad((agent.mean(x) * agent.scale).sum(), x, create_graph=True)
                yield slope.square().sum()

    agent = nn.Module()
    agent.mean, agent.scale = linear(), nn.Parameter(torch.ones(64, device="cuda"))
    train(agent, losses())


def data_parallel():
    nn.DataParallel(linear())(rows())  # scattered


def workers():
    class Shards(IterableDataset):
        def __iter__(self):
            return (torch.randn(64) for _ in range(get_worker_info().id, 999, get_worker_info().num_workers))

    model = linear()
    train(model, (model(x.cuda()).sum() for x in DataLoader(Shards(), batch_size=6, num_workers=4)))


class TwoInputs(nn.Module):
    def __init__(self):
        super().__init__()
        self.table, self.layer = nn.Embedding(100, 64), nn.Linear(64, 64)

    def forward(self, ids: torch.Tensor, pixel_values: torch.Tensor) -> torch.Tensor:
        x = self.layer(pixel_values).view(1, 1, -1, 64)
        return self.table(ids).sum() + nn.functional.scaled_dot_product_attention(x, x, x).sum()


def tokens_and_patches() -> None:
    model = TwoInputs().cuda()
    train(model, (model(text(), pixel_values=rows(1024)) for _ in range(9)))


def timesteps_first() -> None:
    model = TwoInputs().cuda()
    train(model, (model(torch.randint(100, [6]).cuda(), torch.randn(6, 3, 64, 64).cuda()) for _ in range(9)))


def sequence_first() -> None:
    model = linear()
    train(model, (model(x.cuda().transpose(0, 1)).sum() for x in DataLoader(torch.randn(999, 4, 64), batch_size=16)))


def short_stream() -> None:
    class Stream(IterableDataset):
        def __iter__(self):
            return iter(torch.randn(10, 64))

    model = linear()
    train(model, (model(x.cuda()).sum() for _ in range(9) for x in DataLoader(Stream(), batch_size=32)))


def prefetches():
    def upload():
        with torch.cuda.stream(torch.cuda.Stream()):
            while True:
                batches.put(torch.randn(8, 64).cuda(non_blocking=True) / 255)

    model, batches = linear(), queue.Queue(3)
    threading.Thread(target=upload, daemon=True).start()
    train(model, (model(batches.get()).sum() for _ in range(9)))


def sparse():
    table = nn.Embedding(1_000_000, 64, sparse=True, device="cuda")
    train(table, (table(text()).sum() for _ in range(9)))


def graph_of_sentences():
    class Network(nn.Module):
        def __init__(self):
            super().__init__()
            self.rnn = nn.GRU(8, 8, batch_first=True)
            self.scale = nn.Parameter(torch.ones(8).to("cuda:3")).to("cuda:3")

        def forward(self, x, edges):
            state = self.rnn(nn.utils.rnn.pack_padded_sequence(x, [5, 4, 2, 2], batch_first=True))[1][0]
            return torch.sparse.mm(edges, state * self.scale)

    model, edges = Network().to("cuda:3"), torch.eye(4).to_sparse().to("cuda:3")
    train(model, (model(torch.randn(4, 5, 8, device="cuda:3"), edges).sum() for _ in range(9)))


def top_1():
    class Mixture(nn.Module):
        def __init__(self):
            super().__init__()
            self.router, self.experts = nn.Linear(64, 4), nn.ModuleList(nn.Linear(64, 64, bias=False) for _ in range(4))

        def forward(self, x):
            choice = self.router(x).argmax(-1)
            return sum(expert(x[choice == index]).sum() for index, expert in enumerate(self.experts))

    model = Mixture().cuda()
    train(model, (model(rows(128)) for _ in range(9)))


def critic():
    generator, judge = linear(), linear()
    for_generator, for_judge = (torch.optim.Adam(model.parameters()) for model in (generator, judge))
    for step in range(1, 99):
        judge(torch.no_grad()(generator)(rows())).sum().backward()
        for_judge.step()
        if step % 3 == 0:
            judge(generator(rows())).sum().backward()
            for_generator.step()


def penalty():
    model = linear()
    train(model, (model(rows(8 if step % 4 else 4096)).sum() for step in range(1, 99)))


def leak():
    def losses():
        total = 0
        for _ in range(99):
            y = model(rows(65536, 4096))
            total += y.tanh().sum()  # kept
            yield y.sum()

    model = linear(4096)
    train(model, losses())


def statistics():
    class Codebook(nn.Linear):
        def forward(self, x):
            dist.all_reduce(torch.zeros(8192, device="cuda"))
            return super().forward(x)

    from torch.distributed.fsdp import fully_shard
    dist.init_process_group("cpu:gloo,cuda:nccl")
    assert dist.get_backend() == "cpu:gloo,cuda:nccl" and dist.get_backend(dist.new_group(backend="gloo")) == "gloo"
    model = fully_shard(Codebook(256, 256).cuda())
    train(model, (model(rows(8, 256)).sum() for _ in range(9)))


def mistake():
    linear()(rows(8, 63))  # mistake


globals()[sys.argv[1]]()
