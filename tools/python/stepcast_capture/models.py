"""What the script's modules and optimizers say about a step: its batch, its weights and their state."""
from __future__ import annotations

import dataclasses
import re
import weakref
from collections.abc import Iterator, Mapping
from typing import Any

import torch

from stepcast_capture.call_site import WRAPPED, plain_path
from stepcast_capture.log import Allocation, Log
from stepcast_capture.patching import Call, replaces
from stepcast_capture.settings import Settings
from stepcast_capture.steps import Step

Tensor = Any
BATCH_NAMES = ("input_ids", "tokens", "idx", "pixel_values", "input_features", "input_values", "sample", "x")
MOVING_AVERAGE = re.compile(r"(^|[._])ema[._]")  # Such a copy of the model takes memory, but adds no parameters.


def local_tensors(value: Any) -> Iterator[Tensor]:
    """Yields the plain tensors inside a subclass such as DTensor, and inside lists and dicts."""
    if hasattr(value, "__tensor_flatten__"):
        for name in value.__tensor_flatten__()[0]:
            yield from local_tensors(getattr(value, name))
    elif isinstance(value, torch.Tensor):
        yield value
    elif isinstance(value, (list, tuple, Mapping)):
        for item in value.values() if isinstance(value, Mapping) else value:
            yield from local_tensors(item)


def _batch_of(arguments: list[Any]) -> Tensor | None:
    """`arguments` has the positional arguments of a call, and then its keywords as pairs."""
    pairs = [item for item in arguments if isinstance(item, tuple) and len(item) == 2]
    named = {key: value for key, value in pairs if isinstance(key, str)}
    if arguments and isinstance(arguments[0], Mapping):
        named.update(arguments[0])
    candidates = local_tensors([[named.get(name) for name in BATCH_NAMES], arguments])
    return next((tensor for tensor in candidates if tensor.dim() > 0), None)


def _unsharded_sizes(model: Any) -> dict[int, tuple[int, bool]]:
    """Returns the elements of each weight over all shards, and whether it is trained."""
    # ZeRO 3 and quantized layers keep the count beside a smaller tensor.
    sizes = {id(p): (getattr(p, "ds_numel", 0) or getattr(p, "unquantized_elements", p.numel()), p.requires_grad)
             for name, p in model.named_parameters()
             if not hasattr(p, "_fsdp_flattened") and not MOVING_AVERAGE.search(name)}
    for module in model.modules():
        if handle := vars(module).get("_handle"):  # FSDP1 flattens its weights.
            flat = handle.flat_param
            sizes.pop(id(flat), None)
            for index, size in enumerate(flat._numels):
                sizes[hash((id(flat), index))] = size, (flat._params[index] if flat._params else flat).requires_grad
    return sizes


def _class_name(model: Any) -> str:
    wrapped = [module for name, module in model.named_children() if name in WRAPPED]
    return _class_name(wrapped[0]) if wrapped else type(model).__name__.removeprefix("FSDP")


class Models:
    def __init__(self, log: Log, settings: Settings) -> None:
        self._log, self._settings = log, settings
        # These are by outermost module.
        self._trained: weakref.WeakKeyDictionary[Any, int] = weakref.WeakKeyDictionary()  # elements
        self._batches: weakref.WeakKeyDictionary[Any, Step] = weakref.WeakKeyDictionary()  # of the current step
        self._drawn = 0
        self._count_drawn_samples()

    def add_call(self, model: Any, arguments: list[Any]) -> None:
        if model not in self._trained:
            self._trained[model] = sum(size for size, is_trained in _unsharded_sizes(model).values() if is_trained)
        batch = _batch_of(arguments)
        if batch is None or not torch.is_grad_enabled() and not model.training:
            return
        counts = self._batches.setdefault(model, Step(0))
        is_text = not batch.is_floating_point() and batch.dim() <= 2
        counts.samples += batch.shape[0] if batch.dim() > 1 or not is_text else 1
        if is_text:
            counts.tokens += batch.numel()
            counts.seq_len = batch.shape[-1]

    def count_batch(self, step: Step) -> None:
        """Gives `step` the inputs of the largest trained model that reads tokens. Without one, it counts what the data
        loaders have drawn, since a model may see a sample twice, as a discriminator or with two crops."""
        trained = [model for model in self._batches if self._trained[model]]
        if trained:
            chosen = max(trained, key=lambda model: (self._batches[model].tokens > 0, self._trained[model]))
            counts = self._batches[chosen]
            step.samples, step.tokens, step.seq_len = counts.samples, counts.tokens, counts.seq_len
        # Accelerate may let rank 0 read the samples of all ranks.
        if self._drawn and not step.tokens and self._drawn != step.samples * self._settings.gpus:
            step.samples = self._drawn
        self._batches.clear()
        self._drawn = 0

    def _count_drawn_samples(self) -> None:
        @replaces(torch.utils.data.dataloader._BaseDataLoaderIter, "_next_index")
        def counted(call: Call) -> Any:
            batches, indices = call.args[0], call()
            self._drawn += len(indices) if batches._auto_collation else 0
            return indices

    def summary(self, tp: int, ep: int) -> dict[str, Any]:
        sizes = {key: size for model in self._trained for key, size in _unsharded_sizes(model).items()}
        # Megatron-LM marks the plain tensors that are shards of tensor and expert parallelism.
        for weight in {weight for model in self._trained for weight in model.parameters() if id(weight) in sizes}:
            shards = (tp if getattr(weight, "tensor_model_parallel", False) else 1) * (
                1 if getattr(weight, "allreduce", True) else ep)
            sizes[id(weight)] = sizes[id(weight)][0] * shards, sizes[id(weight)][1]
        largest = max(self._trained, key=self._trained.__getitem__, default=None)
        return {"model": "" if largest is None else _class_name(largest),
                "parameters": sum(size for size, _ in sizes.values()),
                "trainable_parameters": sum(size for size, is_trained in sizes.values() if is_trained)}

    def trained_weights(self) -> list[Tensor]:
        return [weight for model in self._trained for weight in model.parameters() if weight.requires_grad]

    def label(self, optimizer: Any) -> None:
        """Gives the storages of weights, gradients and optimizer state their category and their module."""
        paths = {}
        for model in self._trained:
            for name, tensor in (*model.named_parameters(), *model.named_buffers()):
                paths[id(tensor)] = plain_path(name).rpartition(".")[0]
                self._relabel(tensor, "parameters", paths[id(tensor)])
        for weight in self._weights_of(optimizer):
            path = paths.get(id(weight), "")
            self._relabel(weight, "parameters" if id(weight) in paths or not paths else "optimizer_state", path)
            self._relabel([weight.grad, getattr(weight, "main_grad", None)], "gradients", path)
            self._relabel(optimizer.state.get(weight), "optimizer_state", path)

    def unreduced(self, optimizer: Any) -> tuple[list[Allocation], int]:
        """Returns the weights that `optimizer` has updated from this rank's gradient alone, and the count of all."""
        found, count = [], 0
        for weight in self._weights_of(optimizer):
            # A weight that no other rank holds, such as an expert, has nothing to be reduced with.
            is_own = all(not p.is_replicate() for p in weight.placements) if hasattr(weight, "placements") else \
                getattr(weight, "allreduce", True) is False
            own = list(filter(None, map(self._log.allocation_of, local_tensors([weight, weight.grad]))))
            if weight.grad is not None and own:
                count += 1
                found += [] if is_own or any(allocation.is_reduced for allocation in own) else own[:1]
        return found, count

    @staticmethod
    def _weights_of(optimizer: Any) -> list[Tensor]:
        return [weight for group in optimizer.param_groups for weight in group["params"]]

    def _relabel(self, value: Any, category: str, module: str) -> None:
        for allocation in filter(None, map(self._log.allocation_of, local_tensors(value))):
            if allocation.operator != "unsharded parameters":
                allocation.category = category
                allocation.site = dataclasses.replace(allocation.site, module=module)
