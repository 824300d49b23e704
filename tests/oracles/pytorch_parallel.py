"""Applies a plan's tensor parallelism, FSDP2 or DDP to a Transformers model."""
import re

import torch.distributed as dist
from torch import nn
from torch.distributed.device_mesh import DeviceMesh, init_device_mesh
from torch.distributed.fsdp import MixedPrecisionPolicy, fully_shard
from torch.distributed.tensor import Replicate, Shard
from torch.distributed.tensor.parallel import (ColwiseParallel, PrepareModuleInput, RowwiseParallel, SequenceParallel,
                                               parallelize_module)
from torch.nn.parallel import DistributedDataParallel

from pytorch.pytorch_scenario import Json

DDP_DEFAULT_BUCKET = 25 * 2**20
BYTE_UNITS = {"B": 1, "kB": 10**3, "MB": 10**6, "GB": 10**9, "KiB": 2**10, "MiB": 2**20, "GiB": 2**30}


def mesh_sizes(plan: Json) -> dict[str, int]:
    """The axes have stepcast's names: "shards" joins the ranks that hold the same shard under HSDP."""
    shards = plan.get("shard_group") or plan["dp"]
    return {"shards": plan["dp"] // shards, "data": shards, "tensor": plan["tp"]}


def axes_by_stride(plan: Json) -> dict[int, str]:
    """Returns the axes by the distance between their ranks. An axis of one rank yields to the next outer one."""
    return {1: "tensor", plan["tp"]: "data", plan["tp"] * mesh_sizes(plan)["data"]: "shards"}


def start_meshes(plan: Json) -> tuple[DeviceMesh, DeviceMesh]:
    """Starts the process group, and returns the meshes of data and of tensor parallelism."""
    sizes = mesh_sizes(plan)
    dist.init_process_group("nccl")
    world = init_device_mesh("cuda", tuple(sizes.values()), mesh_dim_names=tuple(sizes))
    return world["shards", "data"] if sizes["shards"] > 1 else world["data"], world["tensor"]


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


def bucket_bytes(plan: Json) -> int | None:
    """Returns the bytes at which DDP closes a bucket, or None if the unit of plan.bucket_size is unknown."""
    if not plan.get("overlap_grad_reduce"):
        return 2**60
    quantity = re.fullmatch(r"([0-9.e+]+) *([A-Za-z]*)", str(plan.get("bucket_size", "160 MB")))
    if not quantity or (quantity[2] or "B") not in BYTE_UNITS:
        return None
    return round(float(quantity[1]) * BYTE_UNITS[quantity[2] or "B"])


def apply_ddp(model: nn.Module, plan: Json) -> nn.Module:
    """DDP makes its first bucket small only if the size is not stated."""
    size = bucket_bytes(plan) or DDP_DEFAULT_BUCKET
    return DistributedDataParallel(model, broadcast_buffers=False,
                                   bucket_cap_mb=None if size == DDP_DEFAULT_BUCKET else size / 2**20)
