"""Describes the modules that a script calls in the script's own terms, so that an edit can name them in code."""
from __future__ import annotations

import sys
import weakref
from collections.abc import Iterator
from typing import Any

import torch

from stepcast_capture import script_names
from stepcast_capture.call_site import MODULE_CALL, WRAPPED, plain_path
from stepcast_capture.patching import Call, replaces
from stepcast_capture.settings import printable

Module = Any
MAX_MODELS, MAX_BLOCK_LISTS = 32, 8
CONTAINERS = (torch.nn.ModuleList, torch.nn.Sequential, torch.nn.ModuleDict)


def _with_wrapped(model: Module) -> list[Module]:
    """Returns `model` and the modules that it wraps, from the outside in."""
    inner = [child for name, child in model.named_children() if name in WRAPPED]
    return [model, *(_with_wrapped(inner[0]) if inner else [])]


def _expression(path: str) -> str:
    """Returns a submodule's path as Python, such as ".module.layers[0]"."""
    names = path.replace("_fsdp_wrapped_module", "module").replace("_orig_mod", "").split(".")
    return "".join(f"[{name}]" if name.isdigit() else f".{name}" for name in names if name)


def _compiles_in_place(module: Module) -> bool:
    """Returns whether module.compile() has an effect. Dynamo skips the forward() of PyTorch's own modules, such as
    nn.Sequential, unless that method itself is passed to torch.compile."""
    forward = type(_with_wrapped(module)[-1]).forward
    return type(module).compile is torch.nn.Module.compile and not forward.__module__.startswith("torch.")


def _block_lists(module: Module, path: str = "") -> Iterator[tuple[str, list[Module]]]:
    """Yields the outermost containers of repeated blocks, each with its path and its blocks."""
    children = list(module.children())
    if isinstance(module, CONTAINERS) and len(children) > 1 and \
            all(not isinstance(child, torch.nn.ModuleList) and any(True for _ in child.children())
                for child in children):
        yield path, children
        return
    for name, child in module.named_children():
        yield from _block_lists(child, f"{path}.{name}".lstrip("."))


def direct_caller_of_forward() -> Any:
    """Returns the frame of a forward() that the script has called directly instead of calling its module, or None. The
    submodules of that module then appear to be the outermost ones."""
    found = None
    for frame in script_names.frames_from(sys._getframe(1)):
        if frame.f_code is MODULE_CALL:
            found = None
        elif frame.f_code.co_name == "forward" and frame.f_code.co_varnames[:1] == ("self",):
            found = frame
    return found


class ModelSites:
    def __init__(self) -> None:
        self._sites: list[dict[str, Any]] = []
        self._indices: weakref.WeakKeyDictionary[Module, int] = weakref.WeakKeyDictionary()
        self._before_ddp: weakref.WeakKeyDictionary[Module, dict[str, str]] = weakref.WeakKeyDictionary()

        @replaces(torch.nn.parallel.DistributedDataParallel, "__init__")
        def noticed(call: Call, module: Module) -> None:
            self._before_ddp[module] = script_names.before_this_statement(module)
            call()

    def index_of(self, model: Module, forward: Any, inputs: list[Any]) -> int:
        """Returns the index of an outermost module in header(). `forward` is direct_caller_of_forward()."""
        owner = script_names.self_of(forward) if forward else None
        model = owner if isinstance(owner, torch.nn.Module) else model
        if model not in self._indices and len(self._sites) < MAX_MODELS:
            self._indices[model] = len(self._sites)
            self._sites.append(self._described(model, is_called=model is not owner))
            if any(type(each).__module__ == "numpy" and len(getattr(each, "shape", ())) > 0 for each in inputs):
                self._sites[-1]["takes_arrays"] = True
        return self._indices.get(model, MAX_MODELS)

    def header(self) -> list[dict[str, Any]]:
        return self._sites

    def _described(self, model: Module, is_called: bool) -> dict[str, Any]:
        modules = _with_wrapped(model)
        place, named = script_names.before_training(modules)
        if named is None:
            return {}
        site: dict[str, Any] = dict(place)
        inner = _expression(next(path for path, each in named.named_modules() if each is modules[-1]))
        site["unwrapped"] = place["name"] + inner
        if not (is_called and _compiles_in_place(named)):
            site["compiles_forward"] = True
        if before := next(filter(None, map(self._before_ddp.get, modules)), None):
            site["before_ddp"] = before
        if any(getattr(each, "_use_orig_params", True) is False for each in modules):
            site["has_flat_parameters"] = True
        site["blocks"] = [
            {"path": printable(plain_path(path)),
             "name": printable(site["unwrapped"] + _expression(path)) +
             (".values()" if isinstance(modules[-1].get_submodule(path), torch.nn.ModuleDict) else ""),
             **({} if all(map(_compiles_in_place, blocks)) else {"compiles_forward": True})}
            for path, blocks in list(_block_lists(modules[-1]))[:MAX_BLOCK_LISTS]]
        return site
