"""Finds the function of the script that runs both a forward pass and its backward pass, and the lines of both there.
Autocast and no_sync() belong into that function."""
from __future__ import annotations

from types import CodeType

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


class Passes:
    def __init__(self) -> None:
        self._passes: dict[Stack, Stack | None] = {}  # maps each call of a model to its backward pass
        self._phase = ""

    def add_model_call(self) -> None:
        if len(self._passes) < MAX_PASSES:
            self._passes.setdefault(_stack(), None)

    def add_operator(self, phase: str) -> None:
        if phase == "backward" and self._phase != phase:
            self._passes = {forward: _stack() if backward is None else backward
                            for forward, backward in self._passes.items()}
        self._phase = phase

    def header(self) -> list[dict[str, str]]:
        found = []
        for forward, backward in self._passes.items():
            if backward is None or (depth := _shared_depth(forward, backward)) < 0:
                continue
            lines = {"forward": _line(forward, depth), "backward": _line(backward, depth)}
            if lines not in found:
                found.append(lines)
        return found
