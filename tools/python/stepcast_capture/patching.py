"""Monkey-patching helpers. The recorder replaces members of PyTorch and other libraries through this module.

If a member is missing, the capture fails with a message that names the member and the library's version. A replacement
must accept every call that its original accepts; tests/capture/scripts/replacements.py checks this for each entry of
REPLACED.
"""
from __future__ import annotations

import functools
import importlib.abc
import importlib.machinery
import importlib.util
import inspect
import sys
from collections.abc import Callable
from types import FunctionType, ModuleType
from typing import Any, NoReturn

from stepcast_capture.settings import UNSUPPORTED, fail

REPLACED: list[tuple[str, Any, Any]] = []  # (qualified name, original, replacement) of each patched member


def _name_of(owner: Any) -> str:
    return owner.__name__ if isinstance(owner, ModuleType) else f"{owner.__module__}.{owner.__qualname__}"


def _fail_without(owner: Any, name: str) -> NoReturn:
    library = _name_of(owner).partition(".")[0]
    release = getattr(sys.modules.get(library), "__version__", "in this environment")
    fail(f"{library} {release} has no {_name_of(owner)}.{name}, which capture needs; install another release of "
         f"{library} (tools/manual/capture.md)", UNSUPPORTED)


def member(owner: Any, name: str) -> Any:
    """Returns a member of a module or a class, or ends the capture if it is missing."""
    return getattr(owner, name) if hasattr(owner, name) else _fail_without(owner, name)


def supply(owner: Any, **members: Any) -> None:
    """Sets attributes of `owner` whether or not they exist. Use it for members that some releases or builds lack."""
    for name, new in members.items():
        # Copy each lambda. Dynamo looks up its tracing rules by function object, so two names must not share one.
        if getattr(new, "__name__", "") == "<lambda>":
            new = FunctionType(new.__code__, new.__globals__, name, new.__defaults__, new.__closure__)
        original = getattr(owner, name, None)
        setattr(owner, name, new)
        REPLACED.append((f"{_name_of(owner)}.{name}", original, getattr(owner, name)))


def replace(owner: Any, **members: Any) -> None:
    """Replaces existing attributes of `owner`, and ends the capture if one is missing. A replacement function must have
    the same parameter names as the original."""
    for name in members:
        member(owner, name)
    supply(owner, **members)


def replace_if_present(owner: Any, **members: Any) -> None:
    """Replaces the attributes that `owner` has, and skips the rest. Use it for members that vary between releases."""
    supply(owner, **{name: new for name, new in members.items() if hasattr(owner, name)})


class Call:
    """An intercepted call of a patched function. Calling this object runs the original function with the intercepted
    arguments; keyword arguments override them by name."""

    def __init__(self, original: Any, positions: dict[str, int], args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        self.original, self._positions, self.args, self.kwargs = original, positions, args, kwargs

    def argument(self, name: str, default: Any) -> Any:
        position = self._positions.get(name, len(self.args))
        return self.args[position] if position < len(self.args) else self.kwargs.get(name, default)

    def __call__(self, **changes: Any) -> Any:
        args, kwargs = list(self.args), dict(self.kwargs)
        for name, value in changes.items():
            if self._positions.get(name, len(args)) < len(args):
                args[self._positions[name]] = value
            else:
                kwargs[name] = value
        return self.original(*args, **kwargs)


def replaces(owner: Any, name: str) -> Callable[[Any], Any]:
    """Returns a decorator that replaces the function or method `owner.name`, and keeps its signature.

    The decorated function receives a Call first. Each further parameter receives the original function's argument of
    the same name:

        @replaces(torch, "load")
        def load_on_the_cpu(call, map_location):
            return call(map_location="cpu")
    """
    def install(handler: Any) -> Any:
        original = member(owner, name)
        try:
            parameters = dict(inspect.signature(original).parameters)
        except ValueError:  # Some compiled functions have no signature.
            parameters = {}
        positions = {key: index for index, (key, each) in enumerate(parameters.items())
                     if each.kind <= each.POSITIONAL_OR_KEYWORD}
        wanted = [parameters.get(key) or _fail_without(owner, f"{name}({key})")
                  for key in list(inspect.signature(handler).parameters)[1:]]
        defaults = [(each.name, each.default) for each in wanted]

        def replacement(*args: Any, **kwargs: Any) -> Any:
            call = Call(original, positions, args, kwargs)
            return handler(call, *[call.argument(key, default) for key, default in defaults])

        # Give each replacement its own code object, because Dynamo's recompilation limit applies per code object.
        replacement.__code__ = replacement.__code__.replace(co_name=name)
        functools.update_wrapper(replacement, original, updated=())
        is_static = isinstance(inspect.getattr_static(owner, name, None), staticmethod)
        supply(owner, **{name: staticmethod(replacement) if is_static else replacement})
        return handler

    return install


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
                if module.__name__ != name:  # The loader may be shared, so run other modules unpatched.
                    return execute(module)
                self._before()
                execute(module)
                self._change(module)

            spec.loader.exec_module = execute_and_change
        return spec


def _when_finished(module: ModuleType, change: Callable[[ModuleType], None]) -> None:
    """Calls `change` once `module` has finished importing.

    The recorder starts during `import torch`. The module that contains this statement is then still executing, and its
    remaining code would overwrite a patch. Its import has finished when importlib clears the `_initializing` flag of
    the module's spec."""
    class Watched(importlib.machinery.ModuleSpec):
        def __setattr__(self, name: str, value: Any) -> None:
            super().__setattr__(name, value)
            if name == "_initializing" and not value:
                self.__class__ = kind  # type: ignore[assignment]
                if sys.modules.get(self.name) is module:  # Skip the patch if the import has failed.
                    change(module)

    spec: Any = module.__spec__
    if not getattr(spec, "_initializing", False):
        return change(module)
    kind, spec.__class__ = type(spec), Watched


def after_import(name: str, change: Callable[[Any], None], before: Callable[[], None] = lambda: None) -> None:
    """Calls `change(module)` once the module `name` has been imported. Does not import the module itself, so no time is
    spent on libraries that the script does not use."""
    if name in sys.modules:
        _when_finished(sys.modules[name], change)
    else:
        sys.meta_path.insert(0, _AfterImport(name, change, before))
