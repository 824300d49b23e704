"""Generates operand values for timing recorded operators on a real device, since a capture stores no tensor contents.
The values must pass each kernel's checks, and make the kernel do the same work as in training."""
from __future__ import annotations

import re
from typing import Any

import torch

from stepcast_capture.values import tensors_in

Tensor = Any
Named = dict[str, Any]  # the arguments of a call, by the names of its parameters
# Maps an operator to the arguments that must be filled with values in (0, 1), because its kernel asserts that they are
# probabilities or positive.
PROBABILITIES = {"binary_cross_entropy": ("self", "target"), "binary_cross_entropy_backward": ("self", "target"),
                 "bernoulli": ("self", "p"), "bernoulli_": ("p",), "multinomial": ("self",), "poisson": ("self",),
                 "normal": ("std",), "_standard_gamma": ("self",), "_sample_dirichlet": ("self",)}
# Backward operators whose index arguments must not be overwritten, because their forward pass has computed them.
HAS_COMPUTED_INDICES = re.compile(r"(pool|embedding_bag).*backward")
MULTIPLIES_MATRICES = re.compile(r"mm(_|$)|convolution|attention")
FACTORS = ("self mat1 mat2 batch1 batch2 input weight grad_output query key value grad_out grad_out_ "
           "arg_Q arg_K arg_V arg_DO").split()
# An operand in which more than this fraction of the elements is zero is considered to have underflowed. ReLU, dropout
# and causal masks produce smaller fractions.
MAX_ZEROS = 0.9


def _distinct(tensor: Tensor) -> Tensor:
    """Returns a writable view of `tensor` in which every broadcast (stride 0) dimension has size 1."""
    return tensor.as_strided([size if stride else 1 for size, stride in zip(tensor.shape, tensor.stride())],
                             tensor.stride())


def _index_limit(name: str, named: Named, argument: str) -> int:
    """Returns the exclusive upper bound for the indices in `argument`. If it is unknown, returns 1, so that only index
    0 is used."""
    if name in ("embedding", "_embedding_bag", "_embedding_bag_forward_only"):
        return int(named["weight"].shape[0])
    if name == "embedding_dense_backward":
        return int(named["num_weights"])
    if name.startswith("nll_loss") and argument == "target":
        return int(named["self"].shape[min(1, named["self"].dim() - 1)])
    if argument == "index" and "dim" in named:
        return int(named["self"].shape[named["dim"]]) if named["self"].dim() else 1
    if argument == "indices" and name.startswith(("index", "_index")):
        return int(min(size for size, index in zip(named["self"].shape, named["indices"]) if index is not None))
    return 1


def _divided_size(named: Named, argument: str) -> int:
    """Returns the size of the dimension that the offsets in `argument` split into sequences or GEMM groups."""
    if argument != "offs":
        return int(named["query" if argument.endswith("q") else "key"].shape[0])
    left, right = named["self"], named["mat2"]
    return int(right.shape[-1] if left.dim() == 3 else left.shape[0] if right.dim() == 3 else left.shape[1])


def _fill_integers(name: str, named: Named, argument: str, tensor: Tensor, result_size: int) -> None:
    count = tensor.numel()

    def boundaries(total: int, parts: int) -> Tensor:
        return torch.arange(parts + 1, device=tensor.device) * total // max(parts, 1)

    if argument.startswith(("cum_seq", "cu_seqlens")):
        tensor.copy_(boundaries(_divided_size(named, argument), count - 1))
    elif argument == "offs":  # Use multiples of 16, since a grouped GEMM needs aligned group offsets.
        tensor.copy_(boundaries(_divided_size(named, argument) // 16, count)[1:] * 16)
    elif argument == "offsets" and "embedding_bag" in name:
        tensor.copy_(boundaries(named["indices"].numel(), count - named.get("include_last_offset", 0))[:count])
    elif argument == "repeats":
        tensor.copy_(boundaries(result_size * count // named[argument].numel(), count).diff())
    elif "div" in name or name.startswith(("remainder", "fmod")):
        tensor.fill_(1)
    else:
        tensor.random_(0, max(_index_limit(name, named, argument), 1))


def _fill_causal_blocks(named: Named, side: str) -> None:
    """Fills FlexAttention's block index lists with a causal mask, the same mask that was assumed during capture. `side`
    is "KV" to list the key blocks of each query block, and "Q" to list the query blocks of each key block."""
    indices = named[f"arg_{side}_IDX"]
    rows, columns = indices.shape[-2:]
    column = torch.arange(columns, device=indices.device)
    diagonal = (torch.arange(rows, device=indices.device) * columns // rows)[:, None]
    partial, full = column == diagonal, column < diagonal if side == "KV" else column > diagonal
    lists = {side: partial, f"FULL_{side}": full} if named[f"arg_FULL_{side}_IDX"].numel() else {side: partial | full}
    for prefix, blocks in lists.items():
        _distinct(named[f"arg_{prefix}_NUM_BLKS"]).copy_(blocks.sum(-1))
        _distinct(named[f"arg_{prefix}_IDX"]).copy_((column + blocks.int().argmax(-1, keepdim=True)) % columns)


def _selection(name: str, named: Named, result_size: int) -> tuple[Tensor, int, int] | None:
    """Returns the mask that decides how many elements an operator moves, the recorded number of those elements, and
    their number for a mask of ones. Returns None if there is no such mask, or if the shapes do not show the number."""
    if name in ("masked_scatter", "masked_scatter_"):
        return named["mask"], named["source"].numel(), result_size
    if name == "masked_select":
        return named["mask"], result_size, torch.broadcast_tensors(named["self"], named["mask"])[0].numel()
    if name == "nonzero":
        return named["self"], result_size, named["self"].numel() * named["self"].dim()
    masks = tensors_in([named.get("indices")]) if name == "index" or "index_put" in name else []
    if len(masks) != 1 or masks[0].dtype != torch.bool:
        return None
    if name == "index":
        return masks[0], result_size, named["self"].numel()
    # The selection is one dimension of the indexed tensor. `values` may lack it, or broadcast over it.
    first = next(at for at, index in enumerate(named["indices"]) if index is not None)
    later = named["self"].dim() - first - masks[0].dim()
    count = named["values"].shape[-later - 1] if named["values"].dim() > later else 1
    return None if count == 1 else (masks[0], count, masks[0].numel())


def make_valid(name: str, named: Named, result_size: int) -> None:
    """Gives valid values to the arguments that a kernel checks, such as indices. `name` is the operator's name without
    its namespace, or "" for a compiled kernel. `result_size` is the element count of the operator's recorded output."""
    for argument, value in named.items():
        for tensor in tensors_in([value]):
            if not tensor.numel():
                continue
            if tensor.dtype in (torch.int32, torch.int64) and not HAS_COMPUTED_INDICES.search(name):
                _fill_integers(name, named, argument, _distinct(tensor), result_size)
            elif argument in PROBABILITIES.get(name, ()) and tensor.is_floating_point():
                _distinct(tensor).uniform_(0.05, 0.95)
            elif argument == "found_inf":  # Clear the flag, since a fused optimizer skips its update when it is set.
                tensor.zero_()
    if selection := _selection(name, named, result_size):
        mask, selected, total = _distinct(selection[0]), *selection[1:]
        count = selected * mask.numel() // max(total, 1)
        mask.copy_((torch.arange(mask.numel(), device=mask.device) < count).view(mask.shape))
    for side in ("KV", "Q"):
        if f"arg_{side}_IDX" in named:
            _fill_causal_blocks(named, side)


def _is_degenerate(tensor: Tensor) -> bool:
    per_dimension = 64 if tensor.dim() <= 2 else 16
    sample = tensor[tuple(slice(None, None, size // per_dimension | 1) for size in tensor.shape)].float()
    return bool((sample == 0).float().mean() > MAX_ZEROS or not sample.isfinite().all())


def degenerate_factors(name: str, named: Named) -> set[str]:
    """Returns the names of the GEMM, convolution or attention operands that are mostly zero or contain inf or NaN. The
    caller refills them, because a GPU draws less power on such values, and so runs at a higher clock than in
    training."""
    if not MULTIPLIES_MATRICES.search(name):
        return set()
    return {argument for argument in FACTORS for tensor in tensors_in([named.get(argument)])
            if tensor.is_floating_point() and tensor.numel() and "float4" not in str(tensor.dtype) and
            _is_degenerate(tensor)}
