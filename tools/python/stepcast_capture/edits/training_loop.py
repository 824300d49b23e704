"""Encloses the forward pass and the loss of a training loop in autocast."""
from __future__ import annotations

import ast
import re
from typing import Any

from stepcast_capture.edits.program import MUTATORS, Program, changed_by, enclosing, is_stored, nodes_in, words_in
from stepcast_capture.edits.source import (NoPatch, Source, ancestors, called_name, library_path, name_of, names_in,
                                           parent_of, variables_in)
from stepcast_capture.edits.statements import always_assigned

TAKE_ANY_DTYPE = ("backward", "item", "tolist", "float", "argmax", "size", "shape")
NEVER_BF16 = ("item", "tolist", "float", "int", "len", "size", "numel", "argmax", "range", "time")
KEEPS_BF16 = "may keep a bf16 tensor for code that expects fp32"
# Autocast does not cast the operands of these calls, which fail on bf16 or on mixed dtypes.
NEED_FP32 = ("numpy", "lerp", "index_add", "index_copy", "masked_scatter", "binary_cross_entropy")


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


def _needs_fp32(node: Any) -> bool:
    """Besides NEED_FP32, an assignment through a tensor of indices does not cast its value."""
    if isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Subscript):
        return bool(names_in(node.value) and names_in(node.targets[0].slice))
    return called_name(node).rstrip("_") in NEED_FP32 and "float" not in words_in(node)


def _takes_any_dtype(node: Any) -> bool:
    if called_name(node) == "scale":  # GradScaler.scale() keeps the dtype.
        return _takes_any_dtype(parent_of(node))
    return (name_of(node) or called_name(node)) in TAKE_ANY_DTYPE


def _is_never_bf16(node: Any) -> bool:
    if isinstance(node, ast.BinOp):
        return _is_never_bf16(node.left) and _is_never_bf16(node.right)
    return isinstance(node, ast.Constant) or called_name(node) in NEVER_BF16


def _inserts_no_bf16(call: Any) -> bool:
    """Returns whether `call` changes a container or an iterator without putting a bf16 tensor into it. Its result may
    still be such a tensor, as that of pop() may."""
    return called_name(call) == "next" or \
        called_name(call) in MUTATORS and all(map(_is_never_bf16, [*call.args, *call.keywords]))


def _hides_tensors(program: Program, node: Any) -> bool:
    """Returns whether `node` builds an object other than a module or a container that in_fp32() can open."""
    if not isinstance(node, ast.Call) or enclosing(node, (ast.Raise, ast.withitem)):
        return isinstance(node, (ast.Lambda, ast.GeneratorExp)) and not isinstance(parent_of(node), ast.Call)
    if path := library_path(node.func):
        return called_name(node)[0].isupper() and not re.match(r"torch\.(nn\.|\w+$)|transformers|collections", path)
    return any(isinstance(each, ast.ClassDef) and not {"NamedTuple", "ModelOutput", "Module"} &
               set(map(name_of, each.bases)) for each in program.definitions(called_name(node)))


def _casts_after(source: Source, region: list[Any]) -> list[str]:
    """Returns statements that cast each result of `region` back to fp32, unless its uses take any dtype."""
    def reads_other_value(use: Any) -> bool:
        blocks = (source.block_of(each)[:source.block_of(each).index(each)] for each in ancestors(use)
                  if isinstance(each, ast.stmt) and parent_of(each) not in ancestors(region[0]))
        return any(ast.unparse(use) in always_assigned(block) for block in blocks)

    def is_read_later(node: Any) -> bool:
        uses = program.uses_of(node) if isinstance(node, ast.Name) else program.mentions(name_of(node))
        return any(use not in inside and type(use) is type(node) and not reads_other_value(use) and
                   (not is_stored(use) or isinstance(parent_of(use), ast.AugAssign)) and
                   not _takes_any_dtype(parent_of(use)) for use in uses)

    def escapes(node: Any) -> bool:
        """Returns whether a value that goes into `node` may reach other code, or the next step as a running sum."""
        statement, holder = enclosing(node, ast.stmt), node
        while isinstance(holder, (ast.Subscript, ast.Call)):
            holder = holder.func if isinstance(holder, ast.Call) else holder.value
        value = getattr(statement, "value", getattr(statement, "iter", statement))
        if _is_never_bf16(value) or _inserts_no_bf16(value) and not is_stored(node) or \
                enclosing(node, ast.comprehension) or getattr(holder, "imported", "") == "numpy":
            return False
        is_own = isinstance(holder, ast.Name) and any(
            is_stored(use) and use in inside and use.lineno < node.lineno for use in program.uses_of(holder))
        is_tensor = called_name(value).endswith("_") or isinstance(getattr(node, "slice", None), ast.Tuple)
        adds = holder is not node or isinstance(statement, ast.AugAssign) or \
            ast.unparse(node) in map(ast.unparse, ast.walk(value))
        return is_read_later(holder) or adds and not is_own and not is_tensor

    program = source.program
    inside = dict.fromkeys([*program.reached_from(region, lambda node: isinstance(node, ast.ClassDef)),
                            *program.forward_code()])
    program.forbid((node for node in inside if enclosing(node, ast.If) in inside and _needs_fp32(node)),
                   "may fail on bf16, in a branch that the captured steps need not take")
    results = list(filter(escapes, names_in(region, ast.Store)))
    sums = variables_in([each.target for each in region if isinstance(each, ast.AugAssign)], ast.Store)
    cast = variables_in(results, ast.Store) & (always_assigned(region) | sums)
    stores = [*(name for name in results if name.id not in cast), *filter(None, map(changed_by, inside)),
              *(node for node in inside if is_stored(node) and program.is_shared(name_of(node)))]
    program.forbid((enclosing(node, ast.stmt) for node in stores if escapes(node)), KEEPS_BF16)
    program.forbid((node for node in inside if cast and _hides_tensors(program, node)), KEEPS_BF16)
    program.forbid((node for node in nodes_in(region) if cast and isinstance(node, (ast.Break, ast.Continue)) and
                    enclosing(node, (ast.For, ast.While)) not in inside), KEEPS_BF16)
    program.forbid((use for use in program.mentions("grad", "retain_grad", "register_hook")
                    if variables_in(parent_of(use)) & cast), "would get an fp32 copy on which no loss depends")
    return [f"{name} = {source.guard('in_fp32')}({name})" for name in sorted(cast)]


def enclose(source: Source, lines: list[int], context: str) -> None:
    """Puts the forward passes and their losses into `with context`. `lines` has the line of each forward pass, and
    then that of its backward pass."""
    context = context.replace("torch.", f"{source.alias_of('torch')}.")
    # A cached copy of a weight would miss a change of the weight, and leave it untrained if made without gradients.
    context = f"{context[:-1]}, cache_enabled=False)"
    regions: list[list[Any]] = []
    for region in sorted((_forward_statements(source, *pair) for pair in zip(lines[::2], lines[1::2])),
                         key=lambda statements: (statements[0].lineno, -statements[-1].end_lineno)):
        if not regions or region[0].lineno > regions[-1][-1].end_lineno:
            regions.append(region)
        elif region[-1].end_lineno > regions[-1][-1].end_lineno:
            regions[-1] = source.statements_between(regions[-1][0], region[-1])
    for region in regions:
        if any(_contains(statement, line) for statement in region for line in lines[1::2]) or \
                any(called_name(node) in ("step", "backward") for node in nodes_in(region)):
            raise NoPatch("the statements from its forward pass to its loss also run a backward pass or an update")
        source.replace_statements(region, [f"with {context}:", *source.indented(source.lines_of(region)),
                                           *_casts_after(source, region)])
