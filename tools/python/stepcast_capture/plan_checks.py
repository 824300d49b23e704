"""Compares the parallelism that the recorded collectives imply with the script's device meshes and gradient
reductions."""
from __future__ import annotations

import dataclasses
import math
import re
from typing import Any

import torch.distributed as dist

from stepcast_capture.call_site import source_line
from stepcast_capture.collectives import Collectives, role_of
from stepcast_capture.log import Entry, Operator
from stepcast_capture.patching import Call, replaces

SPLITS_A_REPLICA = ("tensor", "context", "pipeline")
# Other names of mesh dimensions that split a replica. They do not tell how, so they give a process group no role.
MODEL_PARALLEL = re.compile(r"(sp|mp|seq|sequence|ulysses|ring|model)(_parallel)?")
CHOOSES_EXPERTS = ("aten.topk", "aten.argmax", "aten.max", "aten.sort", "aten.multinomial")


@dataclasses.dataclass
class Replicas:
    """The data-parallel replicas, counted as sim/capture/captured_step.cpp counts them."""
    count: int  # 0 if this rank cannot tell
    context: int  # the degree of context parallelism
    neighbor: int  # the lowest rank of another replica, or 0 if it cannot be run alone
    doubt: str = ""  # why there may be fewer replicas
    source: str = ""  # the source line that the doubt refers to


class PlanChecks:
    def __init__(self, collectives: Collectives) -> None:
        self._collectives = collectives
        # Maps the names and sizes of a mesh's dimensions that split a replica to the line that created the mesh.
        self._meshes: dict[tuple[tuple[str, int], ...], str] = {}
        self._has_router = False

        @replaces(dist.device_mesh.DeviceMesh, "__init__")
        def noticed(call: Call) -> None:
            call()
            self._add_mesh(call.args[0])

    def _add_mesh(self, mesh: Any) -> None:
        dimensions = tuple((name, mesh.size(index)) for index, name in enumerate(mesh.mesh_dim_names or ())
                           if mesh.size(index) > 1 and
                           (role_of(name) in SPLITS_A_REPLICA or MODEL_PARALLEL.fullmatch(name.lower())))
        if dimensions and dimensions not in self._meshes:
            self._meshes[dimensions] = source_line()

    def add_operator(self, operator: Operator) -> None:
        self._has_router = self._has_router or operator.name in CHOOSES_EXPERTS and bool(operator.site.module) or \
            operator.name.startswith(("inductor.", "triton.", "stand_in."))  # Such a kernel may hide a router.

    def replicas(self, gpus: int, step: list[Entry], has_tokens: bool) -> Replicas:
        collectives = self._collectives
        used = {entry[3] for entry in step if isinstance(entry, tuple) and entry[0] == "collective"}
        groups = [group for group in collectives.groups.values() if group.number in used]
        tensor, context, stages = (max((len(group.ranks) for group in groups if group.role == role), default=1)
                                   for role in SPLITS_A_REPLICA)
        if collectives.mailbox.peers and context == stages == 1:
            # The pipeline's group has no name, so only all captured ranks together show the number of stages.
            return Replicas(0, 1, 0)
        size = tensor * context * stages
        own = {rank for group in groups if group.role in SPLITS_A_REPLICA for rank in group.ranks}
        neighbor = 0 if collectives.mailbox.peers else min(set(range(1, min(size + 1, gpus))) - own, default=0)
        replicas = Replicas(max(gpus // size, 1), context, neighbor)
        if replicas.count > 1:
            replicas.doubt, replicas.source = self._doubt(replicas.count, size, has_tokens)
        return replicas

    def _doubt(self, replicas: int, ranks_per_replica: int, has_tokens: bool) -> tuple[str, str]:
        for dimensions, line in self._meshes.items():
            if math.prod(size for _, size in dimensions) > ranks_per_replica:
                names = " and ".join(f"\"{name}\" of size {size}" for name, size in dimensions)
                return (f"the device mesh has {names}, but the collectives split each replica over "
                        f"{ranks_per_replica} GPU{'s' if ranks_per_replica > 1 else ''}"), line
        groups = self._collectives.groups.values()
        reducing = {frozenset(group.ranks) for group in groups
                    if group.reduces_gradients and group.role not in ("tensor", "pipeline")}
        span = math.prod(len(ranks) for ranks in reducing if not any(ranks < other for other in reducing))
        # A script that reduces no gradient at all is rejected when its optimizer steps.
        # The ranks of a group of experts have their own data, even if they reduce no gradient together.
        if span > 1 and span * self._collectives.size_of_role("experts") < replicas:
            return f"gradients are reduced over {span} ranks, but {replicas} count as replicas", ""
        if has_tokens and not self._has_router and any(g.role == "experts" and not g.is_described for g in groups):
            return "an all-to-all counts as expert parallelism, but no router chooses experts", ""
        return "", ""
