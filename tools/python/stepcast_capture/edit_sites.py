"""Records the source lines at which a script calls its models and creates its data loaders. `stepcast explain` cites
these lines in the edits that it suggests."""
from __future__ import annotations

import dataclasses
import sys
from types import FrameType
from typing import Any

import torch

from stepcast_capture.call_site import MODULE_CALL, source_line
from stepcast_capture.patching import Call, replaces
from stepcast_capture.settings import printable
from stepcast_capture.values import KnownValues

MAX_MODEL_CALLS = 8


@dataclasses.dataclass
class _CallingLine:
    trained_elements: int = 0
    has_gradients: bool = False
    steps: set[int] = dataclasses.field(default_factory=set)


def _direct_call_of_forward() -> str:
    """Returns the source line that calls model.forward() directly instead of model(), or "" if there is none. Such a
    call bypasses Module.__call__, so the model's submodules appear to be the outermost modules."""
    found = None
    frame: FrameType | None = sys._getframe(1)
    while frame:
        code = frame.f_code
        if code is MODULE_CALL:
            found = None
        elif code.co_name == "forward" and code.co_varnames[:1] == ("self",):
            found = frame.f_back
        frame = frame.f_back
    return source_line(found) if found else ""


class EditSites:
    def __init__(self, values: KnownValues) -> None:
        self._values = values
        self._model_calls: dict[str, _CallingLine] = {}
        self._loaders: dict[str, int] = {}  # maps the source line that creates a DataLoader to its num_workers
        self._positions = self._tokens = 0
        self._lacks_sdpa = False

        @replaces(torch.utils.data.DataLoader, "__init__")
        def noticed(call: Call, num_workers: int) -> None:
            call()
            self._loaders[source_line()] = num_workers

    def add_model_call(self, model: Any, line: str, trained_elements: int, kwargs: dict[str, Any], step: int) -> None:
        line = _direct_call_of_forward() or line
        if trained_elements and line not in self._model_calls:
            self._lacks_sdpa |= any(not getattr(type(each), "_supports_sdpa", True) for each in model.modules())
        if trained_elements:
            call = self._model_calls.setdefault(line, _CallingLine())
            call.trained_elements = max(trained_elements, call.trained_elements)
            call.has_gradients |= torch.is_grad_enabled()
            call.steps.add(step)
        mask: Any = kwargs.get("attention_mask")
        if isinstance(mask, torch.Tensor) and mask.dim() == 2 and not mask.is_floating_point() and \
                not hasattr(mask, "__tensor_flatten__") and self._values.knows([mask]):
            self._positions += mask.numel()
            self._tokens += int(self._values.get(mask).count_nonzero())

    def header(self) -> dict[str, Any]:
        # Omit a model call that computes no gradients and occurs in only one step, since it is an evaluation.
        calls = {line: (not call.has_gradients, -call.trained_elements) for line, call in self._model_calls.items()
                 if call.has_gradients or len(call.steps) > 1}
        lines = sorted(calls, key=calls.__getitem__)[:MAX_MODEL_CALLS]
        header: dict[str, Any] = {"model_calls": list(map(printable, lines))}
        if self._lacks_sdpa:
            header["lacks_sdpa"] = True
        if self._positions:
            header["padding"] = round(1 - self._tokens / self._positions, 6)
        if self._loaders and not any(self._loaders.values()):
            header["loader_without_workers"] = printable(next(iter(self._loaders)))
        return header
