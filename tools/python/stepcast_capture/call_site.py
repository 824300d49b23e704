"""Finds from the Python stack where an operator was called. Hooks on modules would be traced by torch.compile."""
from __future__ import annotations

import dataclasses
import functools
import os
import sys
import sysconfig
import weakref
from collections.abc import Callable
from types import CodeType, FrameType
from typing import Any

import torch

from stepcast_capture.command import INLINE_FILE

MODULE_CALL = torch.nn.Module._call_impl.__code__
FRAMEWORK_FOLDERS = tuple(os.path.dirname(file) + os.sep for file in (torch.__file__, __file__))
# DDP, torch.compile, FSDP1 and activation checkpointing hold a module under these names.
WRAPPED = ("module", "_orig_mod", "_fsdp_wrapped_module", "_checkpoint_wrapped_module")
SEEN = "__seen_by_stepcast__"  # A frame keeps a key of f_locals that names no variable (PEP 667).
PYTHON_FOLDER = sysconfig.get_path("stdlib")


@dataclasses.dataclass(frozen=True)
class CallSite:
    phase: str  # setup, forward, recompute, backward or update
    module: str  # the path of the innermost module, such as "layers.3.mlp"
    source: str  # "model.py:120"


@functools.cache
def _shown_file(code: CodeType) -> tuple[str, bool]:
    """Returns the path under which a record shows the file of `code`, or "", and whether the user wrote it."""
    file = code.co_filename
    if file == INLINE_FILE:
        return file, True
    if file.startswith(("<", *FRAMEWORK_FOLDERS)) or "torchinductor" in file or code.co_name == "call":
        return "", False
    if "-packages" + os.sep in file:
        return file.rpartition("-packages" + os.sep)[2], False
    if file.startswith(PYTHON_FOLDER):
        return "", False
    relative = os.path.relpath(file)
    return (os.path.join(*file.split(os.sep)[-2:]) if relative.startswith("..") else relative), True


def source_line() -> str:
    """Returns the innermost line of the user's code, and of the library that it has called, if any."""
    frame: FrameType | None = sys._getframe(1)
    library = ""
    while frame:
        file, is_users = _shown_file(frame.f_code)
        if is_users:
            return f"{file}:{frame.f_lineno}" + (f" (in {library})" if library else "")
        if file and not library:
            library = f"{file}:{frame.f_lineno}"
        frame = frame.f_back
    return library


class CallSites:
    def __init__(self, on_model_call: Callable[[Any, list[Any]], None]) -> None:
        """`on_model_call` gets each call of an outermost module, with its arguments."""
        self.has_begun = False  # Training has begun with the first such call.
        self.updates_under_way = 0
        self.model_has_weights = False  # The latest such module has weights, unlike a loss.
        self._on_model_call = on_model_call
        self._paths: weakref.WeakKeyDictionary[Any, str] = weakref.WeakKeyDictionary()
        self._site = functools.cache(CallSite)

    def here(self) -> CallSite:
        innermost = outermost = None
        frame: FrameType | None = sys._getframe(1)
        while frame:
            if frame.f_code is MODULE_CALL:
                innermost, outermost = innermost or frame, frame
            frame = frame.f_back
        in_backward = torch._C._current_graph_task_id() != -1
        # The mark ends with the call. A reference to its frame would keep its tensors alive.
        if outermost and not in_backward and SEEN not in outermost.f_locals:
            outermost.f_locals[SEEN] = True
            self._enter_model(outermost.f_locals)
        module = self._paths.get(innermost.f_locals["self"], "") if innermost else ""
        return self._site(self._phase(in_backward), module, source_line())

    def _phase(self, in_backward: bool) -> str:
        if self.updates_under_way:
            return "update"
        if in_backward:
            self.has_begun = True
            return "recompute" if torch.is_grad_enabled() else "backward"
        return "forward" if self.has_begun else "setup"

    def _enter_model(self, variables: dict[str, Any]) -> None:
        model = variables["self"]
        if model not in self._paths:
            for path, module in model.named_modules():
                self._paths[module] = plain_path(path) or type(model).__name__
        self.has_begun = True
        self.model_has_weights = next(model.parameters(), None) is not None
        self._on_model_call(model, [*variables["args"], *variables["kwargs"].items()])


def plain_path(path: str) -> str:
    """Returns the path of a module or a parameter without its wrappers."""
    return ".".join(name for name in path.split(".") if name not in WRAPPED)
