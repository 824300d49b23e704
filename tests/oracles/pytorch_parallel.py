"""Applies a plan's tensor parallelism, FSDP2 or DDP to a Transformers model, as rank 0 of a fake process group."""
# mypy sees Debian's PyTorch 1.13, which lacks much of the API that this module uses.
# mypy: disable-error-code="arg-type, attr-defined, call-arg, operator, union-attr"
import re
from typing import Any
from unittest import mock

import torch
import torch.distributed as dist
from torch import nn
from torch.distributed.device_mesh import DeviceMesh, init_device_mesh
from torch.distributed.fsdp import MixedPrecisionPolicy, fully_shard
from torch.distributed.tensor import Replicate, Shard
from torch.distributed.tensor.parallel import (ColwiseParallel, PrepareModuleInput, RowwiseParallel, SequenceParallel,
                                               parallelize_module)
from torch.nn.parallel import DistributedDataParallel
from torch.testing._internal.distributed.fake_pg import FakeStore

from pytorch.pytorch_scenario import UNSUPPORTED, Json, Refused

DDP_DEFAULT_BUCKET = 25 * 2**20
DDP_FIRST_BUCKET = 2**20  # applies only with the default bucket size
BYTE_UNITS = {"B": 1, "kB": 10**3, "MB": 10**6, "GB": 10**9, "KiB": 2**10, "MiB": 2**20, "GiB": 2**30}


class Meshes:
    """Starts the fake process group of a plan and holds its meshes. Create it outside FakeTensorMode."""

    def __init__(self, plan: Json) -> None:
        shards = plan.get("shard_group") or plan["dp"]
        sizes = {"shards": plan["dp"] // shards, "data": shards, "tensor": plan["tp"]}
        dist.init_process_group("fake", store=FakeStore(), rank=0, world_size=plan["dp"] * plan["tp"])
        world = init_device_mesh("cpu", tuple(sizes.values()), mesh_dim_names=tuple(sizes))
        self.data: DeviceMesh = world["shards", "data"] if sizes["shards"] > 1 else world["data"]
        self.tensor: DeviceMesh = world["tensor"]
        # The axes have stepcast's names: "shards" joins the ranks that hold the same shard under HSDP.
        self.axes = {world.get_group(axis).group_name: axis for axis in sorted(sizes, key=sizes.__getitem__)}


def apply_tensor_parallelism(model: nn.Module, mesh: DeviceMesh) -> None:
    """Shards GEMMs by columns and rows, norms and residuals along the sequence, and logits along the vocabulary."""
    sequence = Shard(1)
    styles = {
        "model.embed_tokens": RowwiseParallel(input_layouts=Replicate(), output_layouts=sequence),
        "model.layers.*.*_layernorm": SequenceParallel(),
        "model.layers.*.self_attn": PrepareModuleInput(input_kwarg_layouts={"hidden_states": sequence},
                                                       desired_input_kwarg_layouts={"hidden_states": Replicate()}),
        "model.layers.*.self_attn.[qkv]_proj": ColwiseParallel(),
        "model.layers.*.self_attn.o_proj": RowwiseParallel(output_layouts=sequence),
        "model.layers.*.mlp": PrepareModuleInput(input_layouts=sequence, desired_input_layouts=Replicate()),
        "model.layers.*.mlp.gate_proj": ColwiseParallel(),
        "model.layers.*.mlp.up_proj": ColwiseParallel(),
        "model.layers.*.mlp.down_proj": RowwiseParallel(output_layouts=sequence),
        "model.norm": SequenceParallel(),
        "lm_head": ColwiseParallel(input_layouts=sequence, use_local_output=False),
    }
    if model.config.model_type == "qwen3":
        # These norms see (batch, sequence, heads, head_dim), sharded along the heads.
        styles["model.layers.*.self_attn.[qk]_norm"] = SequenceParallel(sequence_dim=2, use_local_output=True)
    trained = {name: weight.requires_grad for name, weight in model.named_parameters(remove_duplicate=False)}
    parallelize_module(model, mesh, styles, src_data_rank=None)
    # The styles create new parameters, which are untied and partly forget that they are frozen.
    for name, weight in model.named_parameters():
        weight.requires_grad_(trained[name])
    if model.config.tie_word_embeddings:
        model.lm_head.weight = model.model.embed_tokens.weight


def apply_fsdp(model: nn.Module, mesh: DeviceMesh, plan: Json, policy: MixedPrecisionPolicy) -> None:
    """Makes each layer an FSDP2 unit. The embedding, the final norm and the head form the root unit."""
    reshard = plan.get("reshard_after_forward", True)
    for layer in model.model.layers:
        fully_shard(layer, mesh=mesh, mp_policy=policy, reshard_after_forward=reshard)
    fully_shard(model, mesh=mesh, mp_policy=policy, reshard_after_forward=reshard and plan.get("reshard_root", True))


def bucket_limits(plan: Json) -> list[int]:
    """Returns the bytes at which DDP closes its buckets; the last limit repeats."""
    if not plan.get("overlap_grad_reduce"):
        return [2**62]
    text = plan.get("bucket_size", "160 MB")
    quantity = re.fullmatch(r"([0-9.e+]+) *([A-Za-z]*)", str(text))
    if not quantity or (quantity[2] or "B") not in BYTE_UNITS:
        raise Refused(UNSUPPORTED, f"plan.bucket_size = {text} is not supported; use one of {', '.join(BYTE_UNITS)}")
    size = round(float(quantity[1]) * BYTE_UNITS[quantity[2] or "B"])
    return [DDP_FIRST_BUCKET, size] if size == DDP_DEFAULT_BUCKET else [size]


def gradient_order(model: nn.Module, tokens: torch.Tensor) -> list[nn.Parameter]:
    """Returns the trained parameters in the order in which a backward pass completes their gradients."""
    order: list[nn.Parameter] = []
    hooks = [weight.register_post_accumulate_grad_hook(order.append)
             for weight in model.parameters() if weight.requires_grad]
    model(input_ids=tokens, labels=tokens).loss.backward()
    model.zero_grad()
    for hook in hooks:
        hook.remove()
    return order


def apply_ddp(model: nn.Module, mesh: DeviceMesh, order: list[nn.Parameter], limits: list[int]) -> nn.Module:
    """Wraps a model in DDP, with the buckets that DDP has from its second step on.

    DDP starts with one bucket and rebuilds its buckets in `order` after the first step. That needs a broadcast of real
    data, so the constructor is given the final buckets instead.
    """
    assign, group = dist._compute_bucket_assignment_by_size, mesh.get_group()

    def final_buckets(weights: list[nn.Parameter], *_: Any) -> tuple[list[list[int]], list[int]]:
        index = {id(weight): number for number, weight in enumerate(weights)}
        buckets, sizes = assign(order, limits, [False] * len(weights), [index[id(weight)] for weight in order])
        return buckets[::-1], sizes[::-1]  # The constructor reverses both.

    # The reducer reads the result from the collective's future, which is empty in a fake process group.
    def all_reduce(_: None, bucket: dist.GradBucket) -> torch.futures.Future[torch.Tensor]:
        dist.all_reduce(bucket.buffer(), group=group)
        future: torch.futures.Future[torch.Tensor] = torch.futures.Future()
        future.set_result(bucket.buffer())
        return future

    with mock.patch.object(dist, "_compute_bucket_assignment_by_size", final_buckets):
        wrapped = DistributedDataParallel(model, process_group=group, init_sync=False, broadcast_buffers=False)
    wrapped.register_comm_hook(None, all_reduce)
    return wrapped
