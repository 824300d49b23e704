"""Recognizes a script's sanity checks on tensor values, such as `assert not (x < 0).any()`, from their bytecode. The
capture assumes that such checks pass, as they do in a working training run."""
from __future__ import annotations

import dis
import functools
import re
from types import CodeType, FrameType

BRANCH = re.compile(r"POP_JUMP_(?:FORWARD_|BACKWARD_)?IF_(TRUE|FALSE)")
LEAVES_THE_BLOCK = re.compile(r"JUMP|RETURN|YIELD|FOR_ITER|RAISE")


def _raises(instructions: list[dis.Instruction], offset: int) -> bool:
    """Returns whether the code from `offset` on reaches a raise statement without a branch."""
    exits = (each.opname for each in instructions if each.offset >= offset and LEAVES_THE_BLOCK.search(each.opname))
    return next(exits, "") == "RAISE_VARARGS"


def _prepares_a_branch(instruction: dis.Instruction) -> bool:
    """Returns whether a bytecode instruction only prepares a conditional jump. From Python 3.13 on, TO_BOOL or the
    comparison itself converts the condition to bool."""
    return instruction.opname in ("TO_BOOL", "EXTENDED_ARG") or instruction.argrepr.startswith("bool(")


@functools.cache
def _passing_value(code: CodeType, offset: int) -> bool | None:
    instructions = list(dis.get_instructions(code))
    branch = next(each for each in instructions if each.offset >= offset and not _prepares_a_branch(each))
    if not (match := BRANCH.fullmatch(branch.opname)):
        return None
    jump_raises, next_raises = _raises(instructions, branch.argval), _raises(instructions, branch.offset + 1)
    return None if jump_raises == next_raises else (match[1] == "TRUE") == next_raises


def passing_value(frame: FrameType, of_call: bool = False) -> bool | None:
    """Returns the truth value that the condition being tested in `frame` must have to avoid an exception.

    Returns None if both branches raise, or if neither does. With `of_call`, the condition is the result of the running
    call, as in `assert torch.equal(a, b)`.
    """
    return _passing_value(frame.f_code, frame.f_lasti + of_call)
