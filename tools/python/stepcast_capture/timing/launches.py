"""Measures the CPU time that modules, autograd and the optimizer add to the launch of an operator."""
from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

import torch
from torch.utils._python_dispatch import TorchDispatchMode

REPEATS = 15


class _Calls(TorchDispatchMode):
    def __init__(self) -> None:
        super().__init__()
        self.calls: list[tuple[Any, Any, Any]] = []

    def __torch_dispatch__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if not func.is_view and torch.Tag.inplace_view not in func.tags and func.namespace == "aten":
            self.calls.append((func, args, kwargs or {}))
        return func(*args, **(kwargs or {}))

    @torch.no_grad()
    def repeat(self) -> None:
        for func, args, kwargs in self.calls:
            func(*args, **kwargs)


def _duration(work: Callable[[], Any], device: str) -> float:
    if device == "cuda":
        torch.cuda.synchronize()
    start = time.perf_counter()
    work()
    return time.perf_counter() - start


def launch_overheads(device: str) -> dict[str, float]:
    """Returns the framework's CPU overhead per operator in seconds, for each training phase. The overhead is the time
    to train a tiny transformer minus the time to call the same operators directly."""
    layers = [torch.nn.TransformerEncoderLayer(8, 1, 8, dropout=0, batch_first=True, device=device) for _ in range(4)]
    model, inputs, losses = torch.nn.Sequential(*layers), torch.randn(1, 2, 8, device=device), []
    optimizer = torch.optim.AdamW(model.parameters())
    phases: dict[str, Callable[[], Any]] = {"forward": lambda: losses.append(model(inputs).sum()),
                                            "backward": lambda: losses.pop().backward(), "update": optimizer.step}
    rounds = [{phase: _duration(work, device) for phase, work in phases.items()} for _ in range(REPEATS)]
    modes = {phase: _Calls() for phase in phases}
    for phase, work in phases.items():
        with modes[phase]:
            work()
    return {phase: (min(times[phase] for times in rounds) - min(_duration(mode.repeat, device) for _ in range(REPEATS)))
            / len(mode.calls) for phase, mode in modes.items()}
