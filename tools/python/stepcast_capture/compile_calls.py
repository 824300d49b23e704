"""Compares each call of torch.compile with the operators that then ran, and reports the calls that compiled nothing."""
from __future__ import annotations

import dataclasses
import os
import sys
import weakref
from types import FrameType
from typing import Any

import torch

from stepcast_capture.call_site import MODULE_CALL, source_line
from stepcast_capture.guesses import Findings
from stepcast_capture.patching import Call, after_import, replaces
from stepcast_capture.script_names import frames_from
from stepcast_capture.source_files import shown_file

REQUEST = "_stepcast_request"  # the attribute of a Dynamo context that holds its _Request
CALLS_THE_MODULE = ("forward", "_call_impl", "__call__", "_wrapped_call_impl")
# These files run every compiled graph, including one that has only GEMMs and no generated kernel.
RUNS_GRAPHS = ("_aot_autograd/runtime_wrappers.py", "_inductor/output_code.py")
DISABLING_VARIABLES = ("TORCHDYNAMO_DISABLE", "TORCH_COMPILE_DISABLE")


@dataclasses.dataclass(eq=False)
class _Request:
    """The calls of torch.compile at one source line, such as those in a loop over a model's blocks."""
    has_run: bool = False  # whether the callable that torch.compile returned has run an operator
    has_compiled: bool = False  # whether such an operator was part of a compiled graph
    has_own_code: bool = False  # whether such an operator was called from a file outside PyTorch
    is_bypassed: bool = False  # whether the original module has run outside any compiled callable
    has_flat_parameters: bool = False  # whether it has run a module of FSDP1 with use_orig_params=False
    error: str = ""  # the first error that Dynamo has raised for it, and then suppressed

    def cause(self) -> str:
        if variable := next((name for name in DISABLING_VARIABLES if os.environ.get(name) == "1"), None):
            return f"{variable} is set"
        if torch._dynamo.config.disable:
            return "torch._dynamo.config.disable is set"
        if not self.has_run:
            return "the script runs the original module, or another of its methods, and never calls the compiled one"
        if self.has_flat_parameters:
            return "Dynamo skips the modules of FSDP1 unless it has use_orig_params=True"
        if self.error and not self.has_own_code:
            return "after a graph break, Dynamo skips PyTorch's own modules; call them from a module of your own"
        return f"Dynamo gave up with \"{self.error}\"" if self.error else "TORCH_LOGS=graph_breaks shows why"


def _module_of(target: Any) -> Any:
    """Returns the module that calling `target` runs, or None for another function."""
    if getattr(target, "__name__", "") in CALLS_THE_MODULE:
        target = getattr(target, "__self__", None)
    return target if isinstance(target, torch.nn.Module) else None


def _request_of(frame: FrameType) -> _Request | None:
    """Returns the request whose compiled callable `frame` runs, or None if it is another frame."""
    if frame.f_code.co_name != "compile_wrapper":
        return None
    return getattr(frame.f_locals.get("self"), REQUEST, None) or _Request()


class CompileCalls:
    def __init__(self) -> None:
        self._requests: dict[str, _Request] = {}  # by source line
        self._of_module: weakref.WeakKeyDictionary[Any, _Request] = weakref.WeakKeyDictionary()
        self._under_way: _Request | None = None

        @replaces(torch, "compile")
        def noticed(call: Call, model: Any, backend: Any, disable: bool) -> Any:
            # Other backends, such as "eager", are not expected to generate kernels.
            if model is None or disable or backend not in ("inductor", None):
                return call()
            self._under_way = request = self._requests.setdefault(source_line(), _Request())
            if (module := _module_of(model)) is not None:
                self._of_module.update(dict.fromkeys(module.modules(), request))
            try:
                return call()
            finally:
                self._under_way = None

        after_import("torch._dynamo.eval_frame", self._mark_contexts)
        after_import("torch._dynamo.exc", self._note_errors)

    def _mark_contexts(self, eval_frame: Any) -> None:
        @replaces(eval_frame._TorchDynamoContext, "__init__")
        def marked(call: Call) -> None:
            call()
            setattr(call.args[0], REQUEST, self._under_way)

    def _note_errors(self, errors: Any) -> None:
        def noted(call: Call) -> None:
            call()
            if request := next(filter(None, map(_request_of, frames_from(sys._getframe(1)))), None):
                request.error = request.error or str(call.args[0]).strip().partition("\n")[0][:120].rstrip(":. ")

        for kind in (errors.Unsupported, errors.BackendCompilerFailed):
            replaces(kind, "__init__")(noted)

    def add_operator(self) -> None:
        """Attributes the running operator to the compiled callables on the stack. Call it only after the first step,
        in which a script may run its model eagerly for a summary or a check."""
        if not self._requests:
            return
        module, is_inside, is_compiled, has_own_code = None, False, False, False
        for frame in frames_from(sys._getframe(1)):
            if request := _request_of(frame):
                request.has_run = is_inside = True
                request.has_compiled |= is_compiled
                request.has_own_code |= has_own_code
                request.has_flat_parameters |= getattr(module, "__dict__", {}).get("_fsdp_use_orig_params") is False
            elif frame.f_code is MODULE_CALL and module is None:
                module = frame.f_locals["self"]
            is_compiled = is_compiled or frame.f_code.co_filename.endswith(RUNS_GRAPHS)
            has_own_code = has_own_code or bool(shown_file(frame.f_code.co_filename, frame.f_code.co_name)[0])
        if not is_inside and module is not None and module in self._of_module:
            self._of_module[module].is_bypassed = True

    def report(self, findings: Findings) -> None:
        """Warns of each line whose code ran without a compiled graph. A function that the script never calls, such as
        one that a library decorates on import, gets no warning."""
        for line, request in self._requests.items():
            if not request.has_compiled and (request.has_run or request.is_bypassed):
                findings.warn("compiled_nothing", "torch.compile has compiled nothing, so its code is predicted as it "
                              f"runs eagerly; {request.cause()}", line)
