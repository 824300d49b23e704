"""The edits that `explain --check` makes in PyTorch and other libraries, in order to capture their gain, and the
functions that the statements of syntax_changes.py call."""
from __future__ import annotations

import ast
import builtins
import functools
import sys
import weakref
from typing import Any

import torch
from torch.optim.optimizer import register_optimizer_step_post_hook

from stepcast_capture.edited_sources import changes_in_memory
from stepcast_capture.patching import Call, after_import, replaces
from stepcast_capture.script_names import variables_of
from stepcast_capture.syntax_changes import RUNTIME

# The classes whose arguments an edit may set: the module, the class, and a method that runs during construction.
CONFIGURABLE = (("accelerate.accelerator", "Accelerator", "__init__"),
                ("transformers.training_args", "TrainingArguments", "__post_init__"),
                ("lightning.pytorch.trainer.trainer", "Trainer", "__init__"),
                ("pytorch_lightning.trainer.trainer", "Trainer", "__init__"),
                ("torch.distributed.fsdp.fully_sharded_data_parallel", "FullyShardedDataParallel", "__init__"))
TAKE_KEYWORDS = (*CONFIGURABLE, ("torch.utils.data", "DataLoader", "__init__"),
                 ("torch.nn", "MultiheadAttention", "forward"),
                 *(("torch.optim", name, "__init__") for name in ("Adam", "AdamW", "SGD")))


def run(code: str) -> None:
    """Runs a statement on a copy of the caller's variables, so it can change objects but assigns nothing."""
    import torch._inductor.config
    import torch.utils.checkpoint
    frame = sys._getframe(1)
    exec(code, {**frame.f_globals, **variables_of(frame), "torch": torch, "functools": functools})


def _set_keyword(name: str, keyword: str, value: str) -> None:
    """Passes the Python literal `value` to every object of the class `name`."""
    def install(kind: str, method: str, module: Any) -> None:
        @replaces(getattr(module, kind), method)
        def with_keyword(call: Call) -> Any:
            if method != "__post_init__":
                return call(**{keyword: ast.literal_eval(value)})
            setattr(call.args[0], keyword, ast.literal_eval(value))
            return call()

    for module, kind, method in TAKE_KEYWORDS:
        if kind == name:
            after_import(module, functools.partial(install, kind, method))


def _skip_reductions(microbatches: str) -> None:
    """Lets DDP reduce only the last of the backward passes between two updates, as no_sync() does."""
    wrappers: weakref.WeakSet[Any] = weakref.WeakSet()
    done = 0

    def count(passes: int) -> None:
        nonlocal done
        done = passes
        for each in wrappers:
            each.require_backward_grad_sync = done + 1 >= int(microbatches)

    @replaces(torch.nn.parallel.DistributedDataParallel, "__init__")
    def noticed(call: Call) -> None:
        call()
        wrappers.add(call.args[0])
        count(done)

    @replaces(torch.Tensor, "backward")
    def counted(call: Call) -> None:
        call()
        count(done + 1)

    register_optimizer_step_post_hook(torch._disable_dynamo(lambda *call: count(0)))


def install() -> None:
    for change in changes_in_memory():
        setattr(builtins, RUNTIME, sys.modules[__name__])
        if change["action"] == "keyword":
            _set_keyword(*change["arguments"])
        elif change["action"] == "no_sync":
            _skip_reductions(*change["arguments"])
        elif change["action"] == "enclose":  # One statement may run both passes.
            replaces(torch.autograd, "backward")(_outside_autocast)


def _outside_autocast(call: Call) -> None:
    with torch.autocast("cuda", enabled=False):
        call()
