"""Finds the function of the script that runs both a forward pass and its backward pass, and the lines of both there.
Autocast and no_sync() belong into that function."""
from __future__ import annotations

import dataclasses
from types import CodeType
from typing import Any

import torch

from stepcast_capture import script_names
from stepcast_capture.settings import printable
from stepcast_capture.source_files import shown_file

MAX_PASSES = 16
Stack = tuple[tuple[CodeType, int], ...]  # the function and the line of each frame of the user's code, outermost first


def _stack() -> Stack:
    return tuple((frame.f_code, frame.f_lineno) for frame in script_names.users_frames())


def _shared_depth(a: Stack, b: Stack) -> int:
    """Returns the index of the innermost frame that both stacks have, or -1."""
    for depth, (one, other) in enumerate(zip(a, b)):
        if one != other:
            return depth if one[0] is other[0] else depth - 1
    return min(len(a), len(b)) - 1


def _line(stack: Stack, depth: int) -> str:
    code, line = stack[depth]
    return printable(f"{shown_file(code.co_filename, code.co_name)[0]}:{line}")


@dataclasses.dataclass
class _Pass:
    ddp_names: list[str]  # for each frame of the model's call, the name of its DDP wrapper there, or ""
    backward: Stack | None = None
    update: Stack | None = None


class Passes:
    def __init__(self) -> None:
        self._passes: dict[Stack, _Pass] = {}
        self._phase = ""

    def add_model_call(self, model: Any) -> None:
        if (stack := _stack()) not in self._passes and len(self._passes) < MAX_PASSES:
            wrappers = [each for each in (model, *model.children())
                        if isinstance(each, torch.nn.parallel.DistributedDataParallel)]
            self._passes[stack] = _Pass([(wrappers and script_names.name_in(frame, wrappers) or [""])[0]
                                         for frame in script_names.users_frames()])

    def add_operator(self, phase: str) -> None:
        if phase == self._phase:
            return
        self._phase = phase
        for each in self._passes.values():
            if phase == "backward" and each.backward is None:
                each.backward = _stack()
            elif phase == "update" and each.backward is not None and each.update is None:
                each.update = _stack()

    def header(self) -> list[dict[str, str]]:
        found = []
        for forward, each in self._passes.items():
            if each.backward is None or (depth := _shared_depth(forward, each.backward)) < 0:
                continue
            lines = {"forward": _line(forward, depth), "backward": _line(each.backward, depth)}
            if each.update and _shared_depth(forward, each.update) >= depth:
                lines["update"] = _line(each.update, depth)
            if each.ddp_names[depth]:
                lines["ddp"] = printable(each.ddp_names[depth])
            if lines not in found:
                found.append(lines)
        return found
