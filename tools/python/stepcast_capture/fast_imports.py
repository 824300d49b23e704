"""Shortens the imports of PyTorch and Dynamo, which take most of the time of a small capture."""
from __future__ import annotations

import gc
import inspect
import sys
from types import FrameType, ModuleType
from typing import Any

from stepcast_capture.patching import after_import

_search_modules = inspect.getmodule


def _module_of(object: Any, _filename: str | None = None) -> ModuleType | None:
    """Replaces inspect.getmodule(), which PyTorch calls with a frame for each custom operator. The original resolves
    the path of every loaded module to find the frame's file, although the frame's globals name its module."""
    if isinstance(object, FrameType):
        module = sys.modules.get(object.f_globals.get("__name__", ""))
        if getattr(module, "__file__", None) == object.f_code.co_filename:
            return module
    return _search_modules(object, _filename)


class _FastImport:
    """Pauses the garbage collector during an import, whose many objects it would traverse again and again although they
    all stay alive. Everything is restored afterwards, since the collector decides when tensors in cycles are freed."""

    def __init__(self) -> None:
        self._was_collecting, self._getmodule = False, _search_modules

    def begin(self) -> None:
        self._was_collecting, self._getmodule = gc.isenabled(), inspect.getmodule
        gc.disable()
        inspect.getmodule = _module_of

    def end(self, module: ModuleType) -> None:
        inspect.getmodule = self._getmodule
        if self._was_collecting:
            # These two calls move all objects to the oldest generation without traversing them.
            gc.freeze()
            gc.unfreeze()
            gc.enable()


def install() -> None:
    for name in ("torch", "torch._dynamo"):
        fast = _FastImport()
        after_import(name, fast.end, before=fast.begin)
