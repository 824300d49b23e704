"""Edits of a call's arguments."""
from __future__ import annotations

import ast
import re
from typing import Any

from stepcast_capture.edits.source import NoPatch, Source, called_name


def _calls_at(source: Source, line: int, names: str) -> list[Any]:
    """Returns the calls at `line` of a function among `names`. If the list ends with *, the line's outermost call will
    do too, since a script may call a class through a variable."""
    calls = [node for node in ast.walk(source.statement_at(line))
             if isinstance(node, ast.Call) and node.lineno <= line <= (node.func.end_lineno or 0)]
    found = [call for call in calls if called_name(call) in names.split()] or calls[:names.endswith("*")]
    if not found:
        raise NoPatch(f"its line has no call of {names.split()[0]}()")
    return found


def _first_argument(source: Source, call: ast.Call) -> Any:
    first = next(iter([*call.args, *(each.value for each in call.keywords if each.arg in ("module", "params"))]), None)
    if first is None or isinstance(first, ast.Starred):
        raise NoPatch(f"the first argument of {source.text(call.func)}() is not written out")
    return first


def _append(source: Source, call: Any, argument: str) -> None:
    """Adds `argument` to a call, on a new line if the last argument starts its line."""
    last = max([*call.args, *call.keywords], key=lambda each: (each.end_lineno, each.end_col_offset), default=None)
    if last is None:
        end = call.end_lineno, call.end_col_offset - 1
        return source.replace_between(end, end, argument)
    if isinstance(last, ast.GeneratorExp) and (last.end_lineno, last.end_col_offset) == \
            (call.end_lineno, call.end_col_offset):
        return source.replace(last, f"({source.text(last)}, {argument})")
    # A positional argument may be in parentheses that its node does not include, so add to a keyword or at the end.
    if isinstance(last, ast.keyword):
        end, indent = (last.end_lineno or 0, last.end_col_offset or 0), source.text_before(last)
        return source.replace_between(end, end, f", {argument}" if indent.strip() else f",\n{indent}{argument}")
    end = call.end_lineno, call.end_col_offset - 1
    has_comma = any("," in line.partition("#")[0] for line in
                    source.text_between((last.end_lineno, last.end_col_offset), end).splitlines())
    source.replace_between(end, end, argument if has_comma else f", {argument}")


def set_keyword(source: Source, lines: list[int], names: str, keyword: str, value: str, *imports: str) -> None:
    """Passes `keyword` to the line's call. In `value`, $0 stands for the call's first argument. A value that starts
    with ? is set only if the call already has that keyword."""
    for line in imports:
        source.add_import(line)
    for call in _calls_at(source, lines[0], names):
        text = value.removeprefix("?")
        if "$0" in text:
            text = text.replace("$0", source.operand(_first_argument(source, call)))
        if given := next((each for each in call.keywords if each.arg == keyword), None):
            source.replace(given.value, text)
        elif value.startswith("?"):
            continue
        elif unpacked := [each.value for each in call.keywords if each.arg is None]:
            # The mapping may have this key already, which a second keyword would turn into an error.
            source.replace(unpacked[-1], f'{{**{source.operand(unpacked[-1])}, "{keyword}": {text}}}')
        else:
            _append(source, call, f"{keyword}={text}")


def call_on_blocks(source: Source, lines: list[int], names: str, *members: str) -> None:
    """Repeats the line's call, before it, for each block in the `members` of its first argument."""
    call = _calls_at(source, lines[0], names)[0]
    model, statement = _first_argument(source, call), source.statement_at(call.lineno)
    if not isinstance(model, (ast.Name, ast.Attribute)):
        raise NoPatch(f"the model is created inside the call of {source.text(call.func)}()")
    block = source.unused_name("block", call)
    arguments = [block, *(source.text(each) for each in (*call.args, *call.keywords)
                          if each is not model and getattr(each, "value", None) is not model)]
    for member in members:
        source.insert_before(statement, [f"for {block} in {source.text(model)}{member}:",
                                         *source.indented([f"{source.text(call.func)}({', '.join(arguments)})"])])


def shard_optimizer(source: Source, lines: list[int], names: str) -> None:
    """Turns Optimizer(params, ...) into ZeroRedundancyOptimizer(params, Optimizer, ...)."""
    call = _calls_at(source, lines[0], names)[0]
    if len(call.args) not in (1, 2) or any(isinstance(each, ast.Starred) for each in call.args):
        raise NoPatch("ZeroRedundancyOptimizer takes the hyperparameters only as keywords")
    source.add_import("from torch.distributed.optim import ZeroRedundancyOptimizer")
    arguments = [source.text(call.args[0]), source.text(call.func), *(f"lr={source.text(lr)}" for lr in call.args[1:]),
                 *map(source.text, call.keywords)]
    source.replace(call, f"ZeroRedundancyOptimizer({', '.join(arguments)})")


def compile_call(source: Source, lines: list[int], name: str) -> None:
    """Compiles only the line's call of a loss function, and not its arguments, which run the model."""
    statement = source.statement_at(lines[0])
    calls = [node for node in ast.walk(statement) if isinstance(node, ast.Call) and node.args and
             re.search(r"entropy|loss|criterion|log_softmax", called_name(node), re.I)]
    if not calls:
        raise NoPatch("its line has no call that is recognized as the loss")
    name = source.unused_name(name, source.tree.body[0])
    source.define_before(statement, [f"@{source.alias_of('torch')}.compile", f"def {name}(function, *args, **kwargs):",
                                     *source.indented(["return function(*args, **kwargs)"])])
    function: Any = calls[0].func
    end = function.end_lineno, function.end_col_offset + 1
    if source.text_between((end[0], end[1] - 1), end) != "(":
        raise NoPatch("the loss function is not followed by its arguments")
    source.replace_between((function.lineno, function.col_offset), end, f"{name}({source.text(function)}, ")
