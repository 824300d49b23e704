"""Detects the step boundaries of a script that updates its weights manually, without a torch.optim.Optimizer."""
from __future__ import annotations

import types
from typing import Any

from stepcast_capture.log import Log
from stepcast_capture.models import Models
from stepcast_capture.optimizers import Optimizers


class OwnUpdates:
    def __init__(self, log: Log, models: Models, optimizers: Optimizers) -> None:
        self._log, self._models, self._optimizers = log, models, optimizers
        self._optimizer = types.SimpleNamespace(param_groups=[], state={})
        self._weights: set[Any] = set()  # the allocations of the trained weights
        self._has_updated = False

    def notice(self, outputs: list[Any]) -> None:
        """Inspects the `outputs` of an operator that runs after the backward pass. If one shares its memory with a
        trained weight, records that the script has updated its weights."""
        if self._optimizers.has_any or self._has_updated:
            return
        if not self._weights:
            self._optimizer.param_groups = [{"params": self._models.trained_weights()}]
            self._weights = set(filter(None, map(self._log.allocation_of, self._models.trained_weights())))
        self._has_updated = not self._weights.isdisjoint(map(self._log.allocation_of, outputs))

    def finished(self) -> Any:
        """Returns a stand-in optimizer if the script has updated its weights since the last call, or else None."""
        has_updated, self._has_updated = self._has_updated, False
        return self._optimizer if has_updated else None
