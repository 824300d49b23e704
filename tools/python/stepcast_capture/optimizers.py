"""Tracks the script's optimizers and the steps in which each one updates. An optimizer may update only every few steps,
as that of a GAN's generator does."""
from __future__ import annotations

import collections
import dataclasses
import math
import weakref
from typing import Any

import torch

from stepcast_capture.patching import Call, replaces
from stepcast_capture.script_names import constructor_line
from stepcast_capture.settings import printable
from stepcast_capture.trained_weights import held_by

HYPERPARAMETERS = ("lr", "weight_decay", "decoupled_weight_decay", "betas", "eps", "momentum", "dampening", "nesterov",
                   "amsgrad", "maximize")
MAX_GROUPS = 256


@dataclasses.dataclass
class _Built:
    line: str
    # The indices of the captured steps in which the optimizer ran.
    steps: list[int] = dataclasses.field(default_factory=list)
    # The parameter groups at the first update, so that they do not depend on how long a capture runs.
    groups: list[dict[str, Any]] = dataclasses.field(default_factory=list)


def _trained(optimizer: Any) -> set[int]:
    return {id(weight) for group in getattr(optimizer, "param_groups", ()) for weight in group["params"]
            if weight.requires_grad}


def _is_number(value: Any) -> bool:
    return all(map(_is_number, value)) if isinstance(value, (tuple, list)) else isinstance(value, (int, float))


def _groups(optimizer: Any) -> list[dict[str, Any]]:
    """Returns the number of weights that each distinct set of hyperparameters applies to."""
    weights: collections.Counter[str] = collections.Counter()
    for group in optimizer.param_groups:
        settings = " ".join(f"{key}={value}".replace(" ", "") for key, value in sorted(group.items())
                            if key in HYPERPARAMETERS and _is_number(value))
        weights[settings] += sum(weight.numel() for weight in group["params"] if weight.requires_grad)
    return [{"settings": settings, "weights": count} for settings, count in weights.most_common(MAX_GROUPS) if count]


def _class_name(optimizer: Any) -> str:
    name = type(optimizer).__name__
    return f"torch.optim.{name}" if getattr(torch.optim, name, None) is type(optimizer) else printable(name)


class FirstOptimizer:
    """Of a script's optimizers, only the one that updates first ends steps. A new optimizer of the same weights
    replaces it, as after a trial step."""

    def __init__(self) -> None:
        self._id = 0
        self._weights: set[int] = set()
        self._seen: set[int] = set()

    def ends_step(self, optimizer: Any) -> bool:
        """Call this for each update that follows a backward pass."""
        if id(optimizer) not in self._seen:
            self._seen.add(id(optimizer))
            if isinstance(optimizer, torch.optim.Optimizer):  # A later optimizer may get the same id().
                weakref.finalize(optimizer, self._seen.discard, id(optimizer))
            weights = set(map(id, held_by(optimizer)))
            if weights == self._weights or not self._id:
                self._id, self._weights = id(optimizer), weights
        return id(optimizer) == self._id


class Optimizers:
    def __init__(self) -> None:
        self.has_any = False
        self._built: weakref.WeakKeyDictionary[Any, _Built] = weakref.WeakKeyDictionary()

        @replaces(torch.optim.Optimizer, "__init__")
        def noticed(call: Call) -> None:
            self.has_any = True
            call()
            self._built[call.args[0]] = _Built(constructor_line(call.args[0]))

    def add_update(self, optimizer: Any, step: int) -> None:
        built = self._built.get(optimizer) if isinstance(optimizer, torch.optim.Optimizer) else None
        if built and step not in built.steps:
            built.steps.append(step)
            built.groups = built.groups or _groups(optimizer)

    def awaited(self, weights: set[int]) -> list[str]:
        """Returns the source line that created each optimizer that the capture must still wait for. Each weight in
        `weights`, a set of id() values, needs two updates from one optimizer, because the first update allocates the
        optimizer state. The capture waits for an optimizer while it trains a weight that lacks these updates."""
        covered = set().union(*(_trained(each) for each, built in self._built.items() if len(built.steps) > 1))
        return [built.line for each, built in self._built.items()
                if len(built.steps) < 2 and _trained(each) & weights - covered]

    def header(self) -> list[dict[str, Any]]:
        """Returns, for each optimizer that has stepped, its class, the source line that created it, and its groups."""
        return [{"class": _class_name(each), "source": built.line, "groups": built.groups}
                for each, built in self._built.items() if built.steps]

    def period(self) -> int:
        """Returns the steps after which all updates repeat, from the last two updates of each optimizer."""
        return math.lcm(*(built.steps[-1] - built.steps[-2] for built in self._built.values() if len(built.steps) > 1))
