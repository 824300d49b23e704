"""Encloses the forward pass and the loss of a training loop in autocast."""
from __future__ import annotations

import ast
import re
from typing import Any

from stepcast_capture.edits.program import changed_by, enclosing, nodes_in, words_in
from stepcast_capture.edits.source import NoPatch, Source, called_name, name_of, variables_in


def _contains(statement: Any, line: int) -> bool:
    return bool(statement.lineno <= line <= statement.end_lineno)


def _forward_statements(source: Source, forward: int, backward: int) -> list[Any]:
    """Returns the statements from the model's call to the last one that computes the loss from its results."""
    first = source.statement_at(forward)
    *statements, differentiates = source.statements_between(first, source.statement_at(backward)) or [first]
    results = variables_in(statements[:1], ast.Store)
    for statement in statements:
        if variables_in(statement) & results:
            results |= variables_in(statement, ast.Store)
    loss = variables_in(source.statement_at(backward)) & results
    results -= variables_in([node.target for node in nodes_in(statements) if isinstance(node, ast.For) and
                             called_name(node.iter) == "range"], ast.Store)
    casts = {"float", "double", "argmax"}
    readers = [node for node in ast.walk(source.scope_of(first)) if isinstance(node, ast.Call) and
               variables_in(node) & results - loss and not casts & words_in(node)]
    for call in readers:
        # The capture itself tries the code that every microbatch runs.
        statement = enclosing(call, ast.stmt)
        is_tried = statement in statements and not hasattr(statement, "body")
        code = [call, *source.program.reached_from(source.program.definitions(called_name(call)))]
        source.program.forbid((node for node in code if (not is_tried or node is not call and enclosing(node, ast.If))
                               and re.fullmatch(r"numpy|(?!add_$|copy_$|mul_$)[a-z]\w+_", called_name(node)) and
                               not casts & words_in(node)), "may fail for a result in bf16")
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
        code = [*source.program.reached_from(region), *source.program.forward_code()]
        # Autocast caches its copy of a weight until the context ends. The copy would miss a change of the weight, and
        # one that was made without gradients would leave the weight untrained.
        is_stale = any(name_of(node) in ("no_grad", "inference_mode", "set_grad_enabled") or changed_by(node) and
                       {"data", "detach"} & words_in(node) for node in code)
        own = f"{context[:-1]}, cache_enabled=False)" if is_stale else context
        if has_backward and len(region) == 1:
            _enclose_chain(source, region[0], own)
        elif has_backward or any(called_name(node) in ("step", "backward") for each in region
                                 for node in ast.walk(each)):
            raise NoPatch("a backward pass or an update lies between a forward pass and its loss")
        else:
            source.replace_statements(region, [f"with {own}:", *source.indented(source.lines_of(region))])
