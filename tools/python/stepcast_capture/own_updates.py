"""Finds the steps of a script that has no torch.optim.Optimizer, and changes its weights itself."""
from __future__ import annotations

import types
from typing import Any

import torch

from stepcast_capture.log import Log
from stepcast_capture.models import Models
from stepcast_capture.patching import Call, replaces


class OwnUpdates:
    def __init__(self, log: Log, models: Models) -> None:
        self._log, self._models = log, models
        self._optimizer = types.SimpleNamespace(param_groups=[], state={})
        self._weights: set[Any] = set()  # their allocations
        self._has_optimizer = self._has_updated = False

        @replaces(torch.optim.Optimizer, "__init__")
        def noticed(call: Call) -> None:
            self._has_optimizer = True
            call()

    def notice(self, outputs: list[Any]) -> None:
        """Takes the tensors that an operator has written after a backward pass."""
        if self._has_optimizer or self._has_updated:
            return
        if not self._weights:
            self._optimizer.param_groups = [{"params": self._models.trained_weights()}]
            self._weights = set(filter(None, map(self._log.allocation_of, self._models.trained_weights())))
        self._has_updated = not self._weights.isdisjoint(map(self._log.allocation_of, outputs))

    def finished(self) -> Any:
        """Returns something like an optimizer if weights have changed since the last call, and otherwise None."""
        has_updated, self._has_updated = self._has_updated, False
        return self._optimizer if has_updated else None
