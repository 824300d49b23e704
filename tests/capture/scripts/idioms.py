"""Uses idioms of public training programs that bypass the dispatcher or read values, and then trains."""
import torch
from torch import nn


def rows():
    return torch.empty(4, 8, device="cuda", requires_grad=True)


def train(model, x):
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
    for _ in range(3):
        model(x).sum().backward()
        optimizer.step()
        optimizer.zero_grad()


def allocator_settings():
    torch.cuda.memory._set_allocator_settings("max_split_size_mb:256")


def moved_modules():
    for model in (nn.LazyLinear(2), torch.jit.script(nn.Linear(8, 2)), nn.DataParallel(nn.Linear(8, 2))):
        model.cuda()(rows()).sum().backward()
        assert [weight.grad.is_cuda for weight in model.share_memory().parameters()] == [True, True]
    assert nn.Sequential(nn.Linear(8, 8), nn.LazyBatchNorm1d()).cuda()(rows()).is_cuda
    assert nn.DataParallel(nn.Linear(8, 2))(torch.ones(4, 8)).numpy(force=True).shape == (4, 2)


def sanity_checks():
    assert not (rows() < 0).any()
    assert (rows() >= 0).all(), "a value is negative"
    if rows().max() > 1e4:
        raise ValueError(f"{rows().shape} has diverged")
    torch.distributions.Categorical(logits=rows())
    try:
        assert torch.zeros(1, device="cuda") > 0
    except AssertionError:
        return
    raise RuntimeError("a check of a known value has passed")


def padded_inference():
    encoder = nn.TransformerEncoder(nn.TransformerEncoderLayer(8, 2, 8, batch_first=True), 1).cuda().eval()
    with torch.no_grad():
        encoder(rows()[None], src_key_padding_mask=torch.zeros(1, 4, dtype=torch.bool, device="cuda"))


def sparse_matrices():
    edges = torch.sparse_coo_tensor(torch.arange(3).repeat(2, 1).cuda(), torch.ones(3).cuda(), (4, 4)).coalesce()
    assert edges.values().shape == (3,) and torch.sparse.mm(edges, rows()).shape == (4, 8)
    assert [each._nnz() for each in (edges.clone(), edges.detach(), edges * 2, edges + edges)] == [3, 3, 3, 6]
    assert [each._nnz() for each in (edges.half(), edges.sign(), edges.clone().add_(edges))] == [3, 3, 6]
    assert rows().detach()[:, :4].sparse_mask(edges)._nnz() == 3
    sums = torch._foreach_mul([edges, rows().detach()], 2)
    torch._foreach_add_(sums, [edges, rows().detach()], alpha=2)
    assert sums[0]._nnz() == 6


def subclass():
    class Image(torch.Tensor):
        pass

    assert (torch.ones(4, 8).as_subclass(Image).cuda() + rows()).is_cuda


def view_or_reshape():
    try:
        rows()[:, :-1].view(-1)
    except RuntimeError:
        return
    raise AssertionError("a slice was flattened without a copy")


def default_type():
    torch.set_default_tensor_type("torch.cuda.HalfTensor")
    for tensor in (torch.Tensor([1, 2]), torch.Tensor(2), torch.ones(2), nn.Linear(2, 2).bias):
        assert (tensor.device.type, tensor.dtype, tensor.shape) == ("cuda", torch.float16, (2,))
    torch.set_default_tensor_type(torch.FloatTensor)
    assert torch.Tensor(2).is_cpu and torch.ones(2).is_cpu


class ListsItsParameters(nn.Linear):
    def parameters(self):
        return [self.weight, self.bias]


for idiom in (allocator_settings, moved_modules, sanity_checks, padded_inference, sparse_matrices, subclass,
              view_or_reshape, default_type):
    idiom()
train(ListsItsParameters(8, 8).cuda(), rows())
