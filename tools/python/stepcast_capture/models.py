"""Inspects the script's modules and optimizers to count parameters, and to classify allocations as weights, gradients
or optimizer state."""
from __future__ import annotations

import dataclasses
import sys
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

import torch

from stepcast_capture.call_site import WRAPPED, plain_path
from stepcast_capture.log import Allocation, Log, Operator
from stepcast_capture.script_names import frames_from, self_of
from stepcast_capture.sparse import dense_parts
from stepcast_capture.trained_weights import TrainedWeights, Weight, held_by, weights_of

Tensor = Any
LIGHTNING_WRAPPED = ("_forward_module", "_original_module")
# A module that is called from a method of another one names the model only if it has this share of the trained weights.
LEAST_SHARE_TO_NAME = 0.9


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


def _class_name(model: Any) -> str:
    wrapped = [module for name, module in model.named_children() if name in (*WRAPPED, *LIGHTNING_WRAPPED)]
    return _class_name(wrapped[0]) if wrapped else type(model).__name__.removeprefix("FSDP")


def _name_of_owner(model: Any) -> str:
    """Returns the class of the outermost module that contains `model` and whose method is running, such as
    training_step() or a directly called forward()."""
    owner = model
    for frame in frames_from(sys._getframe(1)):
        caller = self_of(frame) if frame.f_code.co_varnames[:1] == ("self",) else None
        if isinstance(caller, torch.nn.Module) and any(each is model for each in torch.nn.Module.modules(caller)):
            owner = caller
    return _class_name(owner)


def _size(weights: Iterable[Weight]) -> int:
    return sum(weight.elements for weight in weights)


class Models:
    def __init__(self, log: Log) -> None:
        self._log = log
        # The number of trainable parameters of each outermost module.
        self._trained: weakref.WeakKeyDictionary[Any, int] = weakref.WeakKeyDictionary()
        self._owners: weakref.WeakKeyDictionary[Any, str] = weakref.WeakKeyDictionary()
        self._updates = TrainedWeights()

    def trained_elements(self, model: Any) -> int:
        """Returns the number of parameters of `model` that require a gradient, or that an optimizer has updated.
        Registers it as one of the script's models."""
        if model not in self._trained:
            self._trained[model] = _size(weight for weight in weights_of(model) if weight.tensor.requires_grad)
            self._owners[model] = _name_of_owner(model)
        return self._trained[model]

    def updated_elements(self) -> dict[int, int]:
        """Maps the id() of each model to the number of its parameters that optimizers have updated so far."""
        updated = {model: _size(self._updates.of(model)) for model in self._trained}
        self._trained.update({model: max(size, self._trained[model]) for model, size in updated.items()})
        return {id(model): size for model, size in updated.items()}

    def _overwritten(self, begin: int) -> Callable[[Tensor], bool]:
        """Returns a test of whether an operator or a collective has written to a tensor since log entry `begin`."""
        written: set[int] = set()
        for entry in self._log.entries[begin:]:
            if isinstance(entry, Operator):
                written.update(facts[0] for facts in entry.outputs)
            elif isinstance(entry, tuple) and entry[0] == "collective":
                written.update(entry[8:])
        return lambda tensor: any(allocation and allocation.number in written
                                  for allocation in map(self._log.allocation_of, local_tensors(tensor)))

    def summary(self, tp: int, ep: int, end_of_first_step: int) -> dict[str, Any]:
        is_overwritten = self._overwritten(end_of_first_step)
        trained = {model: self._updates.of(model, is_overwritten) for model in self._trained}
        weights = [weight for model in self._trained for weight in (*weights_of(model), *trained[model])]
        own = {id(weight) for model in self._trained for weight in model.parameters()}
        loose = sum(size for key, size in self._updates.loose.items() if key not in own)
        if not loose and not any(trained.values()):  # The gradients bypass the weights, as with torch.autograd.grad().
            trained = {model: [each for each in weights_of(model) if each.tensor.requires_grad] for model in trained}

        def total(some: Iterable[Weight]) -> int:
            # Scale Megatron-LM's shards up to their full size. They are plain tensors, marked with
            # tensor_model_parallel=True for tensor parallelism and allreduce=False for expert parallelism.
            return loose + sum({each.key: each.elements * (1 if getattr(each.tensor, "allreduce", True) else ep) *
                                (tp if getattr(each.tensor, "tensor_model_parallel", False) else 1)
                                for each in some}.values())

        count = total(weight for some in trained.values() for weight in some)
        name, largest = "", max(trained, key=lambda model: (_size(trained[model]), self._trained[model]), default=None)
        if largest is not None:
            is_whole = total(trained[largest]) >= LEAST_SHARE_TO_NAME * count
            name = _class_name(largest) if is_whole else self._owners[largest]
        # Hand-written model parallelism does not mark its shards, so its parameter counts are reported as per rank.
        knows_shards = any(hasattr(weight.tensor, mark) for weight in weights
                           for mark in ("placements", "tensor_model_parallel", "allreduce"))
        return {"model": name, "parameters": total(weights), "trainable_parameters": count,
                **({"parameters_are_per_rank": True} if max(tp, ep) > 1 and not knows_shards else {})}

    def before_update(self, optimizer: Any) -> None:
        self._updates.notice_gradients(optimizer)

    def after_update(self, optimizer: Any) -> None:
        self._updates.add_update(optimizer, list(self._trained))
        self._label(optimizer)

    def trained_weights(self) -> list[Tensor]:
        return [weight for model in self._trained for weight in model.parameters() if weight.requires_grad]

    def _label(self, optimizer: Any) -> None:
        """Labels the allocations of weights, gradients and optimizer state with their memory category and module."""
        paths = {}
        for model in self._trained:
            for name, tensor in (*model.named_parameters(), *model.named_buffers()):
                paths[id(tensor)] = plain_path(name).rpartition(".")[0]
                self._relabel(tensor, "parameters", paths[id(tensor)])
        for weight in held_by(optimizer):
            path = paths.get(id(weight), "")
            is_parameter = id(weight) in paths or id(weight) in self._updates.loose or not paths
            self._relabel(weight, "parameters" if is_parameter else "optimizer_state", path)
            self._relabel([weight.grad, getattr(weight, "main_grad", None)], "gradients", path)
            self._relabel(optimizer.state.get(weight), "optimizer_state", path)

    def unreduced(self, optimizer: Any) -> tuple[list[Allocation], int]:
        """Returns the allocations of the weights that `optimizer` has updated with a local gradient that was never
        reduced across ranks, and the number of weights checked."""
        found, count = [], 0
        for weight in held_by(optimizer):
            # Do not report a weight that no other rank holds, such as an expert's, since it needs no reduction.
            is_own = all(not p.is_replicate() for p in weight.placements) if hasattr(weight, "placements") else \
                getattr(weight, "allreduce", True) is False
            own = list(filter(None, map(self._log.allocation_of, local_tensors([weight, weight.grad]))))
            if weight.grad is not None and own:
                count += 1
                found += [] if is_own or any(allocation.is_reduced for allocation in own) else own[:1]
        return found, count

    def _relabel(self, value: Any, category: str, module: str) -> None:
        for allocation in filter(None, map(self._log.allocation_of, local_tensors(value))):
            if allocation.operator != "unsharded parameters":
                allocation.category = category
                allocation.site = dataclasses.replace(allocation.site, module=module)
