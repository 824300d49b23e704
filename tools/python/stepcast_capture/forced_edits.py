"""Applies the script edits that stepcast suggests (sim/advice/edit.h), so that `stepcast explain --check` can test
them. It patches PyTorch instead of changing the script's files."""
from __future__ import annotations

import functools
import itertools
import os
import weakref
from collections.abc import Callable
from typing import Any

import torch
from torch.utils._pytree import tree_map_only

from stepcast_capture.call_site import WRAPPED, plain_path
from stepcast_capture.patching import Call, after_import, replace, replaces

Module = Any
# The environment variable that lists the edits to apply, such as "autocast=bfloat16,compile".
VARIABLE = "STEPCAST_FORCED_EDITS"


def _blocks(model: Module, depth: int) -> list[Module]:
    """Returns the model's repeated blocks at nesting level `depth`: the modules with children whose path contains
    `depth` numeric indices and ends with one, such as "layers.3" for depth 1."""
    found = {}
    for path, module in model.named_modules():
        names = plain_path(path).split(".")
        if names[-1].isdigit() and sum(map(str.isdigit, names)) == depth and any(True for _ in module.children()):
            # plain_path() gives a wrapper, such as torch.compile's, the same key as the module inside it. The inner
            # module is visited last, so it replaces the wrapper in `found`.
            found[tuple(names)] = module
    # Replace each ModuleList with its members, because a ModuleList has no forward() of its own.
    return [block for module in found.values()
            for block in (module if isinstance(module, torch.nn.ModuleList) else [module])]


def _repeated_blocks(model: Module) -> list[Module]:
    return next((blocks for depth in (1, 2, 3) if len(blocks := _blocks(model, depth)) > 1), [])


def _unwrapped(model: Module) -> Module:
    return next((_unwrapped(child) for name, child in model.named_children() if name in WRAPPED), model)


def _checkpoint(model: Module, depth: str) -> None:
    from torch.utils.checkpoint import checkpoint
    if getattr(_unwrapped(model), "supports_gradient_checkpointing", False):
        _unwrapped(model).gradient_checkpointing_enable({"use_reentrant": False})
        return
    for block in _blocks(model, int(depth)):
        block.forward = functools.partial(checkpoint, block.forward, use_reentrant=False)


def _compile(model: Module, _: str) -> None:
    model.forward = torch.compile(model.forward)


def _skip_reductions(model: Module, microbatches: str) -> None:
    forward, calls = model.forward, itertools.count(1)

    def counted(*args: Any, **kwargs: Any) -> Any:
        if torch.is_grad_enabled():
            model.require_backward_grad_sync = next(calls) % int(microbatches) == 0
        return forward(*args, **kwargs)

    model.forward = counted


def _autocast(model: Module, dtype: str) -> None:
    """Runs the model's forward pass under autocast. As in Accelerate, the outputs are cast back to fp32 for a loss that
    is computed outside the model."""
    forward, half = model.forward, getattr(torch, dtype)

    def in_half(*args: Any, **kwargs: Any) -> Any:
        with torch.autocast("cuda", half):
            result = forward(*args, **kwargs)
        return tree_map_only(torch.Tensor, lambda tensor: tensor.float() if tensor.dtype == half else tensor, result)

    model.forward = in_half


def _use_channels_last() -> None:
    """Converts the weights of convolutions to channels_last, before DDP or an optimizer sees them."""
    for kind in (torch.nn.Conv2d, torch.nn.ConvTranspose2d):
        @replaces(kind, "__init__")
        def converted(call: Call, self: Module) -> None:
            call()
            self.weight.data = self.weight.data.to(memory_format=torch.channels_last)


def _fuse_optimizers() -> None:
    for kind in (torch.optim.Adam, torch.optim.SGD):  # This also covers AdamW, which calls Adam's constructor.
        replaces(kind, "__init__")(lambda call: call(foreach=None, fused=True))


def _shard_optimizers() -> None:
    from torch.distributed.optim import ZeroRedundancyOptimizer

    def sharded(kind: Any) -> Any:
        def build(cls: Any, params: Any, *args: Any, **kwargs: Any) -> Any:
            return ZeroRedundancyOptimizer(params, kind, **dict(zip(["lr"], args, strict=bool(args))), **kwargs)
        return type(kind.__name__, (kind,), {"__new__": build})

    replace(torch.optim, **{name: sharded(getattr(torch.optim, name)) for name in ("Adam", "AdamW", "SGD")})


def _wrap_blocks(fsdp: Any) -> None:
    state = fsdp.fully_shard.state

    @replaces(fsdp, "fully_shard")
    def blocks_first(call: Call, module: Module) -> Any:
        for block in _repeated_blocks(module):
            call(module=block)
        return call()

    fsdp.fully_shard.state = state

    @replaces(fsdp.FullyShardedDataParallel, "__init__")
    def with_policy(call: Call, module: Module) -> None:
        blocks = set(_repeated_blocks(module))
        call(auto_wrap_policy=fsdp.wrap.CustomPolicy(blocks.__contains__) if blocks else None)


AT_THE_START: dict[str, Callable[[], None]] = {
    "tf32": lambda: torch.set_float32_matmul_precision("high"),
    "expandable_segments": lambda: os.environ.update(PYTORCH_ALLOC_CONF="expandable_segments:True"),
    "channels_last": _use_channels_last,
    "fused_optimizer": _fuse_optimizers,
    "shard_optimizer": _shard_optimizers,
    "fsdp_wrap": lambda: after_import("torch.distributed.fsdp", _wrap_blocks),
}
# The edits that apply to each model. Their order matters: each wraps the result of the earlier ones.
ON_EACH_MODEL: dict[str, Callable[[Module, str], None]] = {
    "checkpointing": _checkpoint, "compile": _compile, "no_sync": _skip_reductions, "autocast": _autocast}


def _before_first_calls(edit: Callable[[Module], None]) -> None:
    """Calls `edit` once for each outermost module with parameters, just before the module's first call. The original
    Module.__call__ is restored while a module runs, so that Dynamo does not trace the patch."""
    original, seen = torch.nn.Module.__call__, weakref.WeakSet[Module]()

    def outermost_call(self: Module, *args: Any, **kwargs: Any) -> Any:
        if self not in seen and next(self.named_parameters(), None) is not None and not torch.compiler.is_compiling():
            seen.update(self.modules())
            edit(self)
        setattr(torch.nn.Module, "__call__", original)
        try:
            return original(self, *args, **kwargs)
        finally:
            setattr(torch.nn.Module, "__call__", outermost_call)

    replace(torch.nn.Module, __call__=outermost_call)


def install() -> None:
    edits = dict(word.partition("=")[::2] for word in os.environ.get(VARIABLE, "").split(",") if word)
    for name in edits:
        if name not in ON_EACH_MODEL:
            AT_THE_START[name]()

    def edit(model: Module) -> None:
        for name, change in ON_EACH_MODEL.items():
            if name in edits:
                change(model, edits[name])

    if edits.keys() & ON_EACH_MODEL.keys():
        _before_first_calls(edit)
