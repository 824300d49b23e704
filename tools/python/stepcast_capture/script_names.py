"""Finds what the script calls an object, such as its model, and a statement before which that name is valid. An edit
can then be given as code that runs at that place."""
from __future__ import annotations

import ast
import functools
import inspect
import linecache
import sys
import types
from collections.abc import Iterator
from typing import Any

import torch

from stepcast_capture.call_site import source_line
from stepcast_capture.settings import printable
from stepcast_capture.source_files import shown_file

Frame = types.FrameType
MAX_DEPTH, MAX_OBJECTS, MAX_ITEMS = 3, 5000, 16
HOLDS_NO_MODEL = (types.ModuleType, type, types.FunctionType, types.MethodType, torch.Tensor, str, bytes, int, float)


def is_users(frame: Frame) -> bool:
    return shown_file(frame.f_code.co_filename, frame.f_code.co_name)[1]


def frames_from(frame: Frame | None) -> Iterator[Frame]:
    while frame:
        yield frame
        frame = frame.f_back


def users_frames() -> list[Frame]:
    """Returns the running frames of the user's code, the outermost first."""
    return list(filter(is_users, frames_from(sys._getframe(1))))[::-1]


def variables_of(frame: Frame) -> dict[str, Any]:
    """Returns a copy of the frame's variables.

    Before Python 3.13, reading f_locals leaves a snapshot in the frame, which would keep its tensors alive and so
    change the recorded memory. The snapshot is emptied, unless the script holds it as the result of locals()."""
    snapshot = frame.f_locals
    variables = dict(snapshot)
    # The frame, this variable and the argument of getrefcount() are three references.
    if sys.version_info < (3, 13) and frame.f_code.co_flags & inspect.CO_OPTIMIZED and sys.getrefcount(snapshot) <= 3:
        for name in (*frame.f_code.co_varnames, *frame.f_code.co_cellvars, *frame.f_code.co_freevars):
            snapshot.pop(name, None)
    return variables


def self_of(frame: Frame) -> Any:
    code = frame.f_code
    return variables_of(frame).get(code.co_varnames[0]) if code.co_argcount else None


def constructor_line(built: Any) -> str:
    """Returns the source line that creates `built`. It skips the methods of `built`, such as a subclass's __init__."""
    caller = sys._getframe(1)
    for frame in frames_from(caller):
        if frame.f_back and frame.f_code.co_varnames[:1] == ("self",) and self_of(frame) is built:
            caller = frame.f_back
    return printable(source_line(caller))


def mark_running_frames() -> None:
    """Marks the frames that run when a step ends. Those that still run in a later step enclose the training loop. A
    frame cannot be referenced weakly, so the mark is a flag that only a debugger reads."""
    for frame in users_frames():
        frame.f_trace_lines = False


def _members(name: str, value: Any) -> Iterator[tuple[str, Any]]:
    """Yields the attributes or items of `value` with their expressions, without running any code of the script."""
    kind = type(value)
    if kind in (list, tuple) and len(value) <= MAX_ITEMS:
        yield from ((f"{name}[{index}]", item) for index, item in enumerate(value))
    elif kind is dict and len(value) <= MAX_ITEMS:
        yield from ((f'{name}["{key}"]', item) for key, item in value.items() if str(key).isidentifier())
    elif kind.__dictoffset__ and not issubclass(kind, HOLDS_NO_MODEL):
        attributes = object.__getattribute__(value, "__dict__")
        children = attributes.get("_modules", {}) if issubclass(kind, torch.nn.Module) else {}
        for key, item in (*children.items(), *attributes.items()):
            if key in children and key.isdigit():
                yield f"{name}[{key}]", item
            elif str(key).isidentifier() and (name == "self" or not key.startswith("_")):
                yield f"{name}.{key}", item


def name_in(frame: Frame, objects: list[Any]) -> tuple[str, Any] | None:
    """Returns the shortest expression for one of `objects` in the frame's scope, and that object. Among equally short
    expressions, the earlier object wins."""
    used_globals = {name: frame.f_globals[name] for name in frame.f_code.co_names if name in frame.f_globals}
    level = [pair for pair in {**used_globals, **variables_of(frame)}.items() if not pair[0].startswith("_")]
    for _ in range(MAX_DEPTH + 1):
        for wanted in objects:
            if names := [name for name, value in level if value is wanted]:
                return names[0], wanted
        distinct = {id(value): (name, value) for name, value in reversed(level[:MAX_OBJECTS])}
        level = [pair for name, value in reversed(distinct.values()) for pair in _members(name, value)]
    return None


@functools.cache
def _statements_of(file: str) -> list[ast.stmt]:
    try:
        return [node for node in ast.walk(ast.parse("".join(linecache.getlines(file)))) if isinstance(node, ast.stmt)]
    except (SyntaxError, ValueError):  # The code was generated, or its file has changed.
        return []


def _running_statements(frame: Frame) -> list[ast.stmt]:
    """Returns the nested statements of the frame's function that contain its current line, the outermost first."""
    nested: list[ast.stmt] = []
    for statement in _statements_of(frame.f_code.co_filename):
        if statement.lineno <= frame.f_lineno <= (statement.end_lineno or 0):
            nested = [] if isinstance(statement, (ast.FunctionDef, ast.ClassDef)) else [*nested, statement]
    return nested


def _assigns(statement: ast.stmt, name: str) -> bool:
    """Returns whether `statement` assigns to the expression `name`, or to an object on the way to it."""
    return any(isinstance(getattr(node, "ctx", None), ast.Store) and
               f"{name}.".replace("[", ".").startswith(ast.unparse(node).replace("'", '"').replace("[", ".") + ".")
               for node in ast.walk(statement))


def _place(frame: Frame, statement: ast.stmt, name: str) -> dict[str, str]:
    file = shown_file(frame.f_code.co_filename, frame.f_code.co_name)[0]
    return {"name": printable(name), "before": printable(f"{file}:{statement.lineno}")}


def before_training(objects: list[Any]) -> tuple[dict[str, str], Any]:
    """Returns a name for one of `objects` with a statement that runs once, after the script has finished setting them
    up. The statement is the training loop, or the call of a library that has the loop. Also returns the object that
    was named. Returns ({}, None) if there is no such name."""
    frames = [frame for frame in users_frames() if not frame.f_trace_lines]
    candidates: list[tuple[Frame, ast.stmt]] = [
        (frame, statement) for frame in frames for statement in _running_statements(frame)
        if isinstance(statement, (ast.For, ast.While))]
    candidates += [(frame, statement) for frame in frames[::-1] for statement in _running_statements(frame)[-1:]]
    for frame, statement in candidates:
        if (found := name_in(frame, objects)) and not _assigns(statement, found[0]):
            return _place(frame, statement, found[0]), found[1]
    return {}, None


def before_this_statement(value: Any) -> dict[str, str]:
    """Returns a name for `value` with the innermost running statement of the user's code that has one, or {}."""
    for frame in users_frames()[::-1]:
        if (found := name_in(frame, [value])) and (statements := _running_statements(frame)):
            return _place(frame, statements[-1], found[0])
    return {}
