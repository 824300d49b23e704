"""Edits around the forward and the backward pass of a training loop."""
from __future__ import annotations

import ast
import re
from typing import Any

from stepcast_capture.edits.source import NoPatch, Source, called_name, variables_in


def _contains(statement: Any, line: int) -> bool:
    return bool(statement.lineno <= line <= statement.end_lineno)


def _forward_statements(source: Source, forward: int, backward: int) -> list[Any]:
    """Returns the statements from the model's call to the last one that the backward pass depends on."""
    first = source.statement_at(forward)
    *statements, differentiates = source.statements_between(first, source.statement_at(backward)) or [first]
    loss = variables_in(source.statement_at(backward))
    while len(statements) > 1 and not variables_in(statements[-1], ast.Store) & loss:
        statements.pop()
    # Go inside a `with`, which may be an autocast that the script has disabled.
    while statements and isinstance(statements[0], ast.With) and not _contains(statements[0].items[-1].context_expr,
                                                                               forward):
        body = statements[0].body
        if len(statements) > 1 and not any("autocast" in source.text(each.context_expr) or
                                           isinstance(each.context_expr, ast.Name) for each in statements[0].items):
            break
        statements = body[next(index for index, each in enumerate(body) if _contains(each, forward)):]
    return statements or [first]


def _enclose_chain(source: Source, statement: Any, context: str) -> None:
    """Splits a statement such as `model(x).mean().backward()`, since the backward pass belongs outside the context."""
    call: Any = statement.value if isinstance(statement, ast.Expr) else None
    if call is None or called_name(call) != "backward" or call.args:
        raise NoPatch("one statement runs both the forward and the backward pass")
    loss = source.unused_name("loss", statement)
    source.replace_statements([statement], [
        f"with {context}:", *source.indented([f"{loss} = {source.text(call.func.value)}"]),
        f"{loss}.backward({', '.join(map(source.text, call.keywords))})"])


def enclose(source: Source, lines: list[int], context: str) -> None:
    """Puts the forward passes and their losses into `with context`. `lines` has the line of each forward pass, and
    then that of its backward pass."""
    context = context.replace("torch.", f"{source.alias_of('torch')}.")
    regions: list[list[Any]] = []
    for region in sorted((_forward_statements(source, *pair) for pair in zip(lines[::2], lines[1::2])),
                         key=lambda statements: (statements[0].lineno, -statements[-1].end_lineno)):
        if not regions or region[0].lineno > regions[-1][-1].end_lineno:
            regions.append(region)
        elif region[-1].end_lineno > regions[-1][-1].end_lineno:
            regions[-1] = source.statements_between(regions[-1][0], region[-1])
    for region in regions:
        has_backward = any(_contains(statement, line) for statement in region for line in lines[1::2])
        if has_backward and len(region) == 1:
            _enclose_chain(source, region[0], context)
        # Autocast keeps its copies of the weights until the context ends, so they would miss an update inside it.
        elif has_backward or any(called_name(node) == "step" for each in region for node in ast.walk(each)):
            raise NoPatch("a backward pass or an update lies between a forward pass and its loss")
        else:
            source.replace_statements(region, [f"with {context}:", *source.indented(source.lines_of(region))])


def _as_before(source: Source, test: ast.expr, statements: list[Any]) -> str:
    """Returns an expression that has, before `statements`, the value that `test` has after them. They may increment a
    counter that it reads, or compute a flag, but change its variables in no other way."""
    text = source.text(test)
    for statement in reversed(statements):
        read = {ast.unparse(node) for node in ast.walk(ast.parse(text)) if isinstance(node, (ast.Name, ast.Attribute))}
        changed = read & {ast.unparse(node) for node in ast.walk(statement)
                          if isinstance(getattr(node, "ctx", None), ast.Store)}
        if not changed:
            continue
        if isinstance(statement, ast.AugAssign) and isinstance(statement.op, ast.Add):
            value = f"{source.text(statement.target)} + {source.operand(statement.value).strip('()')}"
        elif isinstance(statement, ast.Assign) and not isinstance(statement.targets[0], ast.Tuple):
            value = source.text(statement.value)
        else:
            raise NoPatch("the condition of the update is not known before the forward pass")
        text = re.sub(rf"(?<![\w.]){re.escape(changed.pop())}\b", lambda _: f"({value})", text)
    if any(isinstance(node, ast.Call) and called_name(node) not in ("len", "min", "max", "int")
           for node in ast.walk(ast.parse(text))):
        raise NoPatch("the condition of the update calls a function")
    return text


def _is_last_iteration(source: Source, loop: Any) -> str:
    arguments = loop.iter.args if isinstance(loop, ast.For) and isinstance(loop.iter, ast.Call) else []
    if called_name(loop.iter if arguments else loop) == "range" and len(arguments) <= 2:
        return f"{source.text(loop.target)} == {source.operand(arguments[-1])} - 1"
    if len(arguments) == 1 and called_name(loop.iter) == "enumerate" and isinstance(arguments[0], ast.Name) and \
            isinstance(loop.target, ast.Tuple) and not loop.iter.keywords:
        return f"{source.text(loop.target.elts[0])} == len({arguments[0].id}) - 1"
    raise NoPatch("the loop over the microbatches does not show which one is the last")


def skip_reductions(source: Source, lines: list[int], model: str) -> None:
    """Lets DDP reduce the gradients only in the microbatch that precedes the update. `lines` are those of the forward
    pass and of the update. The attribute is the one that no_sync() sets, and is harmless in a run without DDP."""
    forward, update = map(source.statement_at, lines)
    statements = source.statements_between(forward, update)
    if len(statements) < 2:
        raise NoPatch("the update does not follow the forward pass in its function")
    first, *between, last = statements
    if loop := next((each for each in source.ancestors(forward) if isinstance(each, (ast.For, ast.While)) and
                     (each is first or first in source.ancestors(each))), None):
        first = next(each for each in loop.body if _contains(each, forward.lineno))
        condition = _is_last_iteration(source, loop)
    elif isinstance(last, ast.If) and any(_contains(each, update.lineno) for each in last.body):
        condition = _as_before(source, last.test, [first, *between])
    elif guard := next((each for each in between if isinstance(each, ast.If) and
                        isinstance(each.body[-1], ast.Continue) and "%" in source.text(each.test)), None):
        condition = f"not ({_as_before(source, guard.test, statements[:statements.index(guard)])})"
    else:
        raise NoPatch("the loop does not show which microbatch is the last")
    source.insert_before(first, [f"{model}.require_backward_grad_sync = {condition}"])
