"""Inspects the script's modules and optimizers to count parameters, and to classify allocations as weights, gradients
or optimizer state."""
from __future__ import annotations

import dataclasses
import re
import weakref
from collections.abc import Iterator, Mapping
from typing import Any

import torch

from stepcast_capture.call_site import WRAPPED, plain_path
from stepcast_capture.log import Allocation, Log
from stepcast_capture.sparse import dense_parts

Tensor = Any
# Matches the parameter names of an EMA copy of the model, which uses memory but is excluded from the parameter count.
MOVING_AVERAGE = re.compile(r"(^|[._])ema[._]")


def local_tensors(value: Any) -> Iterator[Tensor]:
    """Yields the plain tensors inside a subclass such as DTensor, and inside lists and dicts."""
    if hasattr(value, "__tensor_flatten__"):
        for name in value.__tensor_flatten__()[0]:
            yield from local_tensors(getattr(value, name))
    elif isinstance(value, torch.Tensor):
        yield from dense_parts([value])
    elif isinstance(value, (list, tuple, Mapping)):
        for item in value.values() if isinstance(value, Mapping) else value:
            yield from local_tensors(item)


def _elements(weight: Tensor) -> int:
    # A lazy parameter has no shape until its module first runs, so use a placeholder count.
    if torch.nn.parameter.is_lazy(weight):
        return 1
    # ZeRO-3 and quantized layers store a smaller tensor, with the full element count as an attribute.
    return int(getattr(weight, "ds_numel", 0) or getattr(weight, "unquantized_elements", weight.numel()))


def _unsharded_sizes(model: Any) -> dict[int, tuple[int, bool]]:
    """Maps an ID of each of the model's weights to (element count over all shards, whether it is trainable)."""
    sizes = {id(p): (_elements(p), p.requires_grad) for name, p in model.named_parameters()
             if not hasattr(p, "_fsdp_flattened") and not MOVING_AVERAGE.search(name)}
    for module in model.modules():
        # For FSDP1, count the original weights instead of the sharded flat parameter.
        if handle := vars(module).get("_handle"):
            flat = handle.flat_param
            sizes.pop(id(flat), None)
            for index, size in enumerate(flat._numels):
                sizes[hash((id(flat), index))] = size, (flat._params[index] if flat._params else flat).requires_grad
    return sizes


def _class_name(model: Any) -> str:
    wrapped = [module for name, module in model.named_children() if name in WRAPPED]
    return _class_name(wrapped[0]) if wrapped else type(model).__name__.removeprefix("FSDP")


class Models:
    def __init__(self, log: Log) -> None:
        self._log = log
        # The number of trainable parameters of each outermost module.
        self._trained: weakref.WeakKeyDictionary[Any, int] = weakref.WeakKeyDictionary()
        # The id() of each weight that an optimizer holds, but that belongs to no module the script has called.
        self._watched: set[int] = set()
        # Maps each id() in _watched to the weight's element count, once the weight has received a gradient.
        self._loose: dict[int, int] = {}

    def trained_elements(self, model: Any) -> int:
        """Returns the number of trainable parameters of `model`, and registers it as one of the script's models."""
        if model not in self._trained:
            self._trained[model] = sum(size for size, is_trained in _unsharded_sizes(model).values() if is_trained)
        return self._trained[model]

    def summary(self, tp: int, ep: int) -> dict[str, Any]:
        sizes = {key: size for model in self._trained for key, size in _unsharded_sizes(model).items()}
        held = {id(weight) for model in self._trained for weight in model.parameters()}
        sizes.update({key: (size, True) for key, size in self._loose.items() if key not in held})
        # Scale Megatron-LM's shards up to their full size. They are plain tensors, marked with
        # tensor_model_parallel=True for tensor parallelism and allreduce=False for expert parallelism.
        for weight in {weight for model in self._trained for weight in model.parameters() if id(weight) in sizes}:
            shards = (tp if getattr(weight, "tensor_model_parallel", False) else 1) * (
                1 if getattr(weight, "allreduce", True) else ep)
            sizes[id(weight)] = sizes[id(weight)][0] * shards, sizes[id(weight)][1]
        # Hand-written model parallelism does not mark its shards, so its parameter counts are reported as per rank.
        knows_shards = any(hasattr(weight, mark) for model in self._trained for weight in model.parameters()
                           for mark in ("placements", "tensor_model_parallel", "allreduce"))
        largest = max(self._trained, key=self._trained.__getitem__, default=None)
        return {"model": "" if largest is None else _class_name(largest),
                "parameters": sum(size for size, _ in sizes.values()),
                "trainable_parameters": sum(size for size, is_trained in sizes.values() if is_trained),
                **({"parameters_are_per_rank": True} if max(tp, ep) > 1 and not knows_shards else {})}

    def trained_weights(self) -> list[Tensor]:
        return [weight for model in self._trained for weight in model.parameters() if weight.requires_grad]

    def label(self, optimizer: Any) -> None:
        """Labels the allocations of weights, gradients and optimizer state with their memory category and module."""
        paths = {}
        for model in self._trained:
            for name, tensor in (*model.named_parameters(), *model.named_buffers()):
                paths[id(tensor)] = plain_path(name).rpartition(".")[0]
                self._relabel(tensor, "parameters", paths[id(tensor)])
        for weight in self._weights_of(optimizer):
            path = paths.get(id(weight), "")
            if id(weight) not in paths:
                self._watch(weight)
            is_parameter = id(weight) in paths or id(weight) in self._loose or not paths
            self._relabel(weight, "parameters" if is_parameter else "optimizer_state", path)
            self._relabel([weight.grad, getattr(weight, "main_grad", None)], "gradients", path)
            self._relabel(optimizer.state.get(weight), "optimizer_state", path)

    def unreduced(self, optimizer: Any) -> tuple[list[Allocation], int]:
        """Returns the allocations of the weights that `optimizer` has updated with a local gradient that was never
        reduced across ranks, and the number of weights checked."""
        found, count = [], 0
        for weight in self._weights_of(optimizer):
            # Do not report a weight that no other rank holds, such as an expert's, since it needs no reduction.
            is_own = all(not p.is_replicate() for p in weight.placements) if hasattr(weight, "placements") else \
                getattr(weight, "allreduce", True) is False
            own = list(filter(None, map(self._log.allocation_of, local_tensors([weight, weight.grad]))))
            if weight.grad is not None and own:
                count += 1
                found += [] if is_own or any(allocation.is_reduced for allocation in own) else own[:1]
        return found, count

    def _watch(self, weight: Tensor) -> None:
        """Counts `weight` as a parameter once it receives a gradient. This distinguishes a weight that is used outside
        any module from a master copy, which autograd never sees."""
        if id(weight) not in self._watched and weight.requires_grad and weight.is_leaf and \
                self._log.is_on_device(weight):
            self._watched.add(id(weight))
            weight.register_post_accumulate_grad_hook(lambda own: self._loose.update({id(own): own.numel()}))

    @staticmethod
    def _weights_of(optimizer: Any) -> list[Tensor]:
        return [weight for group in optimizer.param_groups for weight in group["params"]]

    def _relabel(self, value: Any, category: str, module: str) -> None:
        for allocation in filter(None, map(self._log.allocation_of, local_tensors(value))):
            if allocation.operator != "unsharded parameters":
                allocation.category = category
                allocation.site = dataclasses.replace(allocation.site, module=module)
