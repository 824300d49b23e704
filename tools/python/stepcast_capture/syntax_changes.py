"""The edits that `explain --check` makes in the syntax tree of a file, in order to capture their gain. They are never
written to a file, and promise nothing about later steps. This module does not import PyTorch."""
from __future__ import annotations

import ast
import re
from collections.abc import Callable
from typing import Any

from stepcast_capture.edited_sources import NOT_CHECKED
from stepcast_capture.settings import UNSUPPORTED, fail

RUNTIME = "stepcast_in_memory"  # the builtin that in_memory.py adds for itself
SCOPES = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)
Place = tuple[list[Any], int]  # a block, and the index of one of its statements


def _parsed(code: str, first: Any, last: Any = None) -> Any:
    """Returns a statement that takes the lines from `first` to `last`, so that the record names the user's lines."""
    statement: Any = ast.parse(code).body[0]
    for node in ast.walk(statement):
        vars(node).update(lineno=first.lineno, end_lineno=first.lineno, col_offset=0, end_col_offset=0)
    statement.end_lineno = (last or first).end_lineno
    return statement


def _places(node: Any, line: int) -> list[Place]:
    """Returns the nested statements that contain `line`, the outermost first. Inserted statements precede them."""
    for block in (value for _, value in ast.iter_fields(node) if isinstance(value, list)):
        for index, each in reversed(list(enumerate(block))):
            if isinstance(each, (ast.stmt, ast.excepthandler)) and each.lineno <= line <= (each.end_lineno or 0):
                return [(block, index)] * isinstance(each, ast.stmt) + _places(each, line)
            if isinstance(each, ast.match_case) and (found := _places(each, line)):
                return found
    return []


def insert(tree: ast.Module, lines: list[int], code: str) -> None:
    """Runs `code` before the statement that starts at the line, with the variables there."""
    places = _places(tree, lines[0])
    block, index = next((each for each in places if each[0][each[1]].lineno == lines[0] and
                         not hasattr(each[0][each[1]], "is_added")), places[-1])
    block.insert(index, _parsed(f"{RUNTIME}.run({code!r})", block[index]))


def enclose(tree: ast.Module, lines: list[int]) -> None:
    """Runs the statements from a forward pass up to its backward pass, which are the two lines, under autocast. Each
    nested block gets it too, since the script may have a disabled autocast of its own."""
    backward = [block[index] for block, index in _places(tree, lines[1])]
    places = _places(tree, lines[0])
    for block, index in reversed(places):
        if isinstance(block[index], SCOPES) or block[index] in backward and block is not places[-1][0]:
            return
        end = next((at for at in range(index + 1, len(block)) if block[at] in backward),
                   index + 1 if block[index] in backward else len(block))
        context = _parsed(f"with {RUNTIME}.torch.autocast('cuda', {RUNTIME}.torch.bfloat16): pass", block[index],
                          block[end - 1])
        context.body, context.is_added, block[index:end] = block[index:end], True, [context]


def compile_lines(tree: ast.Module, lines: list[int]) -> None:
    """Moves the statements from the first line to the last into a compiled function. Only the variables that other
    code names leave it."""
    first, last = _places(tree, min(lines)), _places(tree, max(lines))
    block, begin, end = [(a[0], a[1], b[1] + 1) for a, b in zip(first, last) if a[0] is b[0]][-1]
    inside = [node for each in block[begin:end] for node in ast.walk(each)]
    if any(isinstance(node, (*SCOPES, ast.Return, ast.Break, ast.Continue, ast.Yield)) and
           not (isinstance(node, ast.Return) and node is block[end - 1]) or getattr(node, "attr", "") == "backward"
           for node in inside):
        fail("its lines also leave the block, or run the backward pass", UNSUPPORTED, NOT_CHECKED)
    scope = next((each[at] for each, at in reversed(first) if isinstance(each[at], SCOPES)), tree)
    outside = {getattr(node, "id", getattr(node, "arg", "")) for node in set(ast.walk(scope)) - set(inside)}
    kept = sorted({node.id for node in inside if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)} &
                  outside)
    function = _parsed(f"@{RUNTIME}.torch.compile\ndef stepcast_loss(): pass", block[begin], block[end - 1])
    function.body, call = block[begin:end], "return " * isinstance(block[end - 1], ast.Return) + "stepcast_loss()"
    added = [function, _parsed(call, block[begin])]
    if kept:
        is_global = scope is tree or any(isinstance(node, ast.Global) and {*node.names} & {*kept}
                                         for node in ast.walk(scope))
        function.body.insert(0, _parsed(f"{'global' if is_global else 'nonlocal'} {', '.join(kept)}", function))
        added.append(_parsed(f"if False: {' = '.join(kept)} = None", function))  # `nonlocal` needs an assignment.
    block[begin:end] = added


def compile_call(tree: ast.Module, lines: list[int]) -> None:
    """Compiles only the line's call of a loss function, and not its arguments, which run the model."""
    block, index = _places(tree, lines[0])[-1]
    for call in ast.walk(block[index]):
        if isinstance(call, ast.Call) and call.args and re.search(
                "entropy|loss|criterion|log_softmax", getattr(call.func, "id", getattr(call.func, "attr", "")), re.I):
            call.args.insert(0, call.func)
            call.func = _parsed(f"{RUNTIME}.torch.compile(lambda f, /, *a, **k: f(*a, **k))", call).value
            return
    fail("its line has no call that is recognized as the loss", UNSUPPORTED, NOT_CHECKED)


ACTIONS: dict[str, Callable[..., None]] = {"insert": insert, "enclose": enclose, "compile": compile_lines,
                                           "compile_call": compile_call}
