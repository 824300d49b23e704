"""Determines the training phase, module and source line of an operator call by walking the Python stack. Module hooks
are not used, because torch.compile would trace them."""
from __future__ import annotations

import dataclasses
import functools
import sys
import weakref
from collections.abc import Callable
from types import FrameType
from typing import Any

import torch

from stepcast_capture.source_files import shown_file

MODULE_CALL = torch.nn.Module._call_impl.__code__
RUN_BACKWARD = torch.autograd.graph._engine_run_backward.__code__
# The attribute names under which DDP, torch.compile, FSDP1 and activation checkpointing store the module they wrap.
WRAPPED = ("module", "_orig_mod", "_fsdp_wrapped_module", "_checkpoint_wrapped_module")
# Separates the user's location from the library's, as in "train.py:12 (in lib.py:34)". The record format depends on
# this text.
LIBRARY_MARK = " (in "
# A key that is stored in a frame's f_locals to mark the frame as visited. This works because f_locals retains extra
# keys that are not local variables (PEP 667).
SEEN = "__seen_by_stepcast__"


@dataclasses.dataclass(frozen=True)
class CallSite:
    phase: str  # setup, forward, recompute, backward or update
    module: str  # the path of the innermost module, such as "layers.3.mlp"
    source: str  # the source location, such as "model.py:120"


def source_line(start: FrameType | None = None) -> str:
    """Returns "file:line" of the innermost stack frame in the user's code. If that frame called into a library, the
    library's location is appended, as in "train.py:12 (in lib.py:34)"."""
    frame: FrameType | None = start or sys._getframe(1)
    library = ""
    while frame:
        file, is_users = shown_file(frame.f_code.co_filename, frame.f_code.co_name)
        if is_users:
            return f"{file}:{frame.f_lineno}" + (f"{LIBRARY_MARK}{library})" if library else "")
        if file and not library:
            library = f"{file}:{frame.f_lineno}"
        frame = frame.f_back
    return library


def _creates_graph() -> bool:
    """Returns whether the innermost running backward pass was called with create_graph=True, for example to compute a
    gradient penalty."""
    frame: FrameType | None = sys._getframe(1)
    while frame and frame.f_code not in (MODULE_CALL, RUN_BACKWARD):
        frame = frame.f_back
    return bool(frame and frame.f_code is RUN_BACKWARD and frame.f_locals["args"][2:3] == (True,))


class CallSites:
    def __init__(self, on_model_call: Callable[[Any, tuple[Any, ...], dict[str, Any], str], None]) -> None:
        """`on_model_call(module, args, kwargs, source_line)` is invoked once for each call of an outermost module."""
        self.has_begun = False  # set by the first call of an outermost module
        self.updates_under_way = 0
        self.has_double_backward = False
        # Whether the most recently called outermost module has parameters; a loss module has none.
        self.model_has_weights = False
        self.in_model_with_gradients = False  # whether the latest operator ran inside a module with gradients enabled
        self._on_model_call = on_model_call
        self._paths: weakref.WeakKeyDictionary[Any, str] = weakref.WeakKeyDictionary()
        self._site = functools.cache(CallSite)

    def here(self) -> CallSite:
        calls: list[FrameType] = []  # the running calls of modules, the innermost first
        has_gradients = torch.is_grad_enabled()
        frame: FrameType | None = sys._getframe(1)
        while frame:
            if frame.f_code is MODULE_CALL:
                calls.append(frame)
            # torch.compile runs a training graph inside an autograd.Function, where torch.is_grad_enabled() is False
            # although gradients will be computed. Detect this case by that function's forward() frame.
            elif not has_gradients and frame.f_code.co_name == "forward":
                has_gradients = frame.f_code.co_filename.endswith("runtime_wrappers.py")
            frame = frame.f_back
        in_backward, outermost = torch._C._current_graph_task_id() != -1, calls[-1] if calls else None
        # Report each model call only once. Store a marker in the frame instead of remembering the frame, because a
        # reference to it would keep its tensors alive.
        if outermost and not in_backward and SEEN not in outermost.f_locals:
            outermost.f_locals[SEEN] = True
            self._enter_model(outermost.f_locals, source_line(outermost))
        self.in_model_with_gradients = bool(outermost) and has_gradients
        # A module that forward() creates, as it may for the loss, has no path and counts as a part of its caller.
        module = next(filter(None, (self._paths.get(call.f_locals["self"]) for call in calls)), "")
        return self._site(self._phase(in_backward), module, source_line())

    def in_other_thread(self, source: str) -> CallSite:
        """Returns the CallSite for an operator that runs outside the training thread. Such threads prepare data, so the
        nn.Modules that they call are not treated as the model being trained."""
        return self._site("forward" if self.has_begun else "setup", "", source)

    def _phase(self, in_backward: bool) -> str:
        if self.updates_under_way:
            return "update"
        if in_backward:
            self.has_begun = True
            if torch.is_grad_enabled():
                if not _creates_graph():
                    return "recompute"
                self.has_double_backward = True
            return "backward"
        return "forward" if self.has_begun else "setup"

    def _enter_model(self, variables: dict[str, Any], line: str) -> None:
        model = variables["self"]
        if model not in self._paths:
            for path, module in model.named_modules():
                self._paths[module] = plain_path(path) or type(model).__name__
        self.has_begun = True
        self.model_has_weights = next(torch.nn.Module.parameters(model), None) is not None
        self._on_model_call(model, variables["args"], variables["kwargs"], line)


def plain_path(path: str) -> str:
    """Removes wrapper components such as "module" and "_orig_mod" from the dotted name of a module or parameter."""
    return ".".join(name for name in path.split(".") if name not in WRAPPED)
