"""Replaces members of PyTorch and of other libraries."""
from __future__ import annotations

import importlib.abc
import importlib.machinery
import importlib.util
import sys
from collections.abc import Callable
from types import FunctionType, ModuleType
from typing import Any


def replace(owner: Any, **members: Any) -> None:
    for name, member in members.items():
        # Dynamo has a rule for each of PyTorch's functions, so no two names may get the same one.
        if getattr(member, "__name__", "") == "<lambda>":
            member = FunctionType(member.__code__, member.__globals__, name, member.__defaults__, member.__closure__)
        setattr(owner, name, member)


def returning(value: Any) -> Callable[..., Any]:
    return lambda *args, **kwargs: value


class _AfterImport(importlib.abc.MetaPathFinder):
    def __init__(self, name: str, change: Callable[[ModuleType], None], before: Callable[[], None]) -> None:
        self._name, self._change, self._before, self._is_finding = name, change, before, False

    def find_spec(self, name: str, path: Any, target: Any = None) -> Any:
        if name != self._name or self._is_finding:
            return None
        self._is_finding = True
        try:
            spec: Any = importlib.util.find_spec(name)
        finally:
            self._is_finding = False
        if spec and spec.loader:
            execute = spec.loader.exec_module

            def execute_and_change(module: ModuleType) -> None:
                if module.__name__ != name:  # The loader serves other modules too.
                    return execute(module)
                self._before()
                execute(module)
                self._change(module)

            spec.loader.exec_module = execute_and_change
        return spec


def _when_finished(module: ModuleType, change: Callable[[ModuleType], None]) -> None:
    """A module that imports PyTorch is still running when the session starts, and would define its members anew. The
    importer clears this flag of its spec when it has finished."""
    class Watched(importlib.machinery.ModuleSpec):
        def __setattr__(self, name: str, value: Any) -> None:
            super().__setattr__(name, value)
            if name == "_initializing" and not value:
                self.__class__ = kind  # type: ignore[assignment]
                if sys.modules.get(self.name) is module:  # Otherwise, its import has failed.
                    change(module)

    spec: Any = module.__spec__
    if not getattr(spec, "_initializing", False):
        return change(module)
    kind, spec.__class__ = type(spec), Watched


def after_import(name: str, change: Callable[[Any], None], before: Callable[[], None] = lambda: None) -> None:
    """Calls `change` with the module `name` once it is imported, so that an unused library costs nothing."""
    if name in sys.modules:
        _when_finished(sys.modules[name], change)
    else:
        sys.meta_path.insert(0, _AfterImport(name, change, before))
