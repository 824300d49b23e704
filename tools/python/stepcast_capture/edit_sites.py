"""Records where a script calls its models and constructs its data loaders and trainers. `stepcast explain` places the
edits that it suggests at these lines."""
from __future__ import annotations

import dataclasses
from typing import Any

import torch

from stepcast_capture import in_memory, script_names
from stepcast_capture.call_site import source_line
from stepcast_capture.log import Operator
from stepcast_capture.model_sites import ModelSites, direct_caller_of_forward
from stepcast_capture.passes import Passes
from stepcast_capture.patching import Call, after_import, replaces
from stepcast_capture.settings import printable
from stepcast_capture.steps import FEWEST_STEPS, Step
from stepcast_capture.values import KnownValues

MAX_MODEL_CALLS, MAX_CONSTRUCTORS = 8, 32


@dataclasses.dataclass
class _CallingLine:
    trained_elements: int = 0
    has_gradients: bool = False
    steps: set[int] = dataclasses.field(default_factory=set)


class EditSites:
    def __init__(self, values: KnownValues) -> None:
        self._values = values
        self._model_calls: dict[str, _CallingLine] = {}
        self._models, self._passes = ModelSites(), Passes()
        self._running_model = 0
        self._constructors: list[dict[str, str]] = []
        self._loaders: dict[str, int] = {}  # maps the source line that creates a DataLoader to its num_workers
        self._positions = self._tokens = 0
        self._lacks_sdpa = False
        for module, kind, method in in_memory.CONFIGURABLE:
            self._watch(module, kind, method)

        @replaces(torch.utils.data.DataLoader, "__init__")
        def noticed(call: Call, num_workers: int) -> None:
            call()
            self._loaders[source_line()] = num_workers
            self._add_constructor("DataLoader", call.args[0])

        in_memory.install()

    def _watch(self, module: str, kind: str, method: str) -> None:
        def noticed(call: Call) -> Any:
            self._add_constructor(kind, call.args[0])
            return call()

        after_import(module, lambda imported: replaces(getattr(imported, kind), method)(noticed))

    def _add_constructor(self, kind: str, built: Any) -> None:
        site = {"class": kind, "source": script_names.constructor_line(built)}
        if site not in self._constructors and len(self._constructors) < MAX_CONSTRUCTORS:
            self._constructors.append(site)

    def add_model_call(self, model: Any, line: str, trained_elements: int, args: tuple[Any, ...],
                       kwargs: dict[str, Any], step: int) -> None:
        forward = direct_caller_of_forward()
        line = source_line(forward.f_back) if forward else line
        self._running_model = self._models.index_of(model, forward, [*args, *kwargs.values()])
        self._passes.add_model_call()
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

    def add_operator(self, operator: Operator) -> None:
        self._passes.add_operator(operator.site.phase)
        if self._running_model and operator.site.module and operator.site.phase == "forward":
            operator.arguments = {**operator.arguments, "model": self._running_model}

    def finish_step(self) -> None:
        script_names.mark_running_frames()

    def header(self, steps: list[Step]) -> dict[str, Any]:
        # Omit a model call that computes no gradients and occurs in only one step, since it is an evaluation.
        calls = {line: (not call.has_gradients, -call.trained_elements) for line, call in self._model_calls.items()
                 if call.has_gradients or len(call.steps) > 1}
        lines = sorted(calls, key=calls.__getitem__)[:MAX_MODEL_CALLS]
        first = [step.batch for step in steps[:FEWEST_STEPS]]
        header: dict[str, Any] = {
            "model_calls": list(map(printable, lines)), "models": self._models.header(),
            "passes": self._passes.header(), "constructors": self._constructors,
            "first_steps": {"samples": sum(each.samples for each in first),
                            "tokens": sum(each.tokens for each in first)}}
        if self._lacks_sdpa:
            header["lacks_sdpa"] = True
        if self._positions:
            header["padding"] = round(1 - self._tokens / self._positions, 6)
        if self._loaders and not any(self._loaders.values()):
            header["loader_without_workers"] = printable(next(iter(self._loaders)))
        return header
