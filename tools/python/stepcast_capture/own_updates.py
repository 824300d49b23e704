"""Detects the step boundaries of a script that updates its weights manually, without a torch.optim.Optimizer."""
from __future__ import annotations

import types
from typing import Any

from stepcast_capture.log import Log
from stepcast_capture.models import Models
from stepcast_capture.optimizers import Optimizers
from stepcast_capture.trained_weights import held_by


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
            self._weights = self._allocations()
        self._has_updated = not self._weights.isdisjoint(map(self._log.allocation_of, outputs))

    def finished(self) -> Any:
        """Returns a stand-in optimizer if the script has updated its weights since the last call, or else None."""
        # An assignment to `.data` runs no operator, but gives the weight other memory.
        is_replaced = self._weights and not self._optimizers.has_any and self._weights != self._allocations()
        if not self._has_updated and not is_replaced:
            return None
        self._has_updated, self._weights = False, set()
        return self._optimizer

    def _allocations(self) -> set[Any]:
        return set(filter(None, map(self._log.allocation_of, held_by(self._optimizer))))
