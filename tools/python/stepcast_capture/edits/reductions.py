"""Lets DDP reduce the gradients only in the microbatch that precedes the update.

From a backward pass without a reduction to the next one with it, the ranks have different gradients. The edit is made
only if the source shows that nothing uses them in that time, on any path.
"""
from __future__ import annotations

import ast
import builtins
import re
from collections.abc import Callable
from typing import Any

from stepcast_capture.edits.effects import side_effects, unknown_libraries
from stepcast_capture.edits.program import (Program, changed_by, enclosing, is_called, is_stored, nodes_in,
                                            outer_variables, root_of, words_in)
from stepcast_capture.edits.source import NoPatch, Source, ancestors, called_name, name_of, parent_of

PURE_FUNCTIONS = ("len", "min", "max", "int", "bool")
PURE_METHODS = ("size", "numel", "to", "cuda", "view", "reshape", "flatten", "float")
IGNORE_GRADIENTS = ("zero_grad", "no_grad", "enable_grad", "set_grad_enabled", "is_grad_enabled")
# These depend on which backward passes reduce.
DDP_FEATURES = ("no_sync", "require_backward_grad_sync", "register_comm_hook", "static_graph", "Join",
                "find_unused_parameters", "register_post_accumulate_grad_hook", "_apply_optimizer_in_backward")


def _always(statements: list[Any], matches: Callable[[Any], bool]) -> bool:
    """Returns whether every path through `statements`, which have no jumps, runs a simple statement that matches."""
    return any(_always(each.body, matches) if isinstance(each, ast.With) else
               _always(each.body, matches) and _always(each.orelse, matches) if isinstance(each, ast.If) else
               not hasattr(each, "body") and matches(each) for each in statements)


def _uses_gradients(program: Program, node: Any) -> bool:
    name = name_of(node)
    if name == "step" and not isinstance(node, (ast.Name, ast.keyword)):
        holder = getattr(node, "value", None)
        built = program.only_value(holder) if isinstance(holder, (ast.Name, ast.Attribute)) else None
        is_counter = not is_called(node) and any(is_stored(each) and isinstance(each, ast.Attribute)
                                                 for each in program.mentions(name))
        has_weights = built and "parameters" in words_in(built) or \
            any(name_of(holder) == name_of(getattr(each, "value", None)) for each in program.mentions("zero_grad"))
        return not is_counter and (has_weights or not re.search(r"LR|[Ss]ched", called_name(built) or name_of(holder)))
    if name in ("grad", "_grad", "backward", "unscale_"):
        return not isinstance(node, ast.keyword)
    return name.startswith("clip_grad_") and name.endswith("_") or is_called(node) and not program.definitions(name) \
        and bool(re.search(r"(^|_)grad(ient)?s?(_|$)", name)) and name not in (*IGNORE_GRADIENTS, "requires_grad_")


def _substituted(expression: str, place: str, value: str) -> str:
    class Substitution(ast.NodeTransformer):
        def visit(self, node: ast.AST) -> Any:
            is_place = isinstance(node, ast.expr) and ast.unparse(node) == place
            return ast.parse(value, mode="eval").body if is_place else self.generic_visit(node)

    return ast.unparse(Substitution().visit(ast.parse(expression, mode="eval")))


def _places(expression: str) -> dict[str, Any]:
    return {ast.unparse(node): node for node in ast.walk(ast.parse(expression))
            if isinstance(node, (ast.Name, ast.Attribute, ast.Subscript)) and name_of(node) not in PURE_FUNCTIONS}


def _key(node: Any) -> str:
    """Returns the last part of a place, which is the same under any other name of the object that holds it."""
    return f"[{ast.unparse(node.slice)}]" if isinstance(node, ast.Subscript) else name_of(node)


def _require_unchanged(program: Program, expression: str, code: list[Any], model: str) -> None:
    """Raises NoPatch if `code`, or a function that it may call, may change the value of `expression`."""
    places, own = _places(expression), set(nodes_in(code))
    keys = set(map(_key, places.values())) - {"self"}
    holders = {ast.unparse(node.value) for node in places.values() if not isinstance(node, ast.Name)} - {"self"}
    holders |= {ast.unparse(node.args[0]) for node in ast.walk(ast.parse(expression))
                if isinstance(node, ast.Call) and called_name(node) == "len"}

    def may_change(node: Any) -> bool:
        if isinstance(node, ast.Name):
            return is_stored(node) and node.id in places and (node in own or program.is_shared(node.id))
        if (changed := changed_by(node)) is not None:
            has_any_key = isinstance(changed, ast.Subscript) and not isinstance(changed.slice, ast.Constant)
            return _key(changed) in keys or has_any_key and _key(changed.value) in keys
        if not isinstance(node, ast.Call) or ast.unparse(node.func) == model or \
                called_name(node) in (*PURE_FUNCTIONS, *PURE_METHODS) or root_of(node) in ("torch", "F"):
            return False
        given = [getattr(node.func, "value", node.func), *node.args, *(each.value for each in node.keywords)]
        return any(ast.unparse(each) in holders and
                   (node in own or root_of(each) in {"self", *outer_variables(nodes_in([each]))}) for each in given)

    # A call may change one of the holders under another name.
    reached = program.reached_from(code)
    calls = [node for node in reached if holders and isinstance(node, ast.Call) and
             not program.definitions(called_name(node))]
    program.forbid([*filter(may_change, [*reached, *program.forward_code()]),
                    *side_effects(program, calls, in_model=False)],
                   "may change the condition of the update after the forward pass has begun")


def _as_before(program: Program, test: ast.expr, statements: list[Any], model: str) -> str:
    """Returns an expression that has, before `statements`, the value that `test` has after them. They may advance a
    counter that it reads, or compute a flag, but change its variables in no other way."""
    text = ast.unparse(test)
    for statement in reversed(statements):
        targets = [statement.target] if isinstance(statement, ast.AugAssign) else getattr(statement, "targets", [])
        if len(targets) == 1 and hasattr(statement, "value") and ast.unparse(targets[0]) in _places(text):
            value = ast.BinOp(targets[0], statement.op, statement.value) if isinstance(statement, ast.AugAssign) else \
                statement.value
            text = _substituted(text, ast.unparse(targets[0]), ast.unparse(value))
        else:
            _require_unchanged(program, text, [statement], model)
    return text


def _is_last_iteration(source: Source, loop: Any) -> str:
    arguments = loop.iter.args if isinstance(loop, ast.For) and isinstance(loop.iter, ast.Call) else []
    if called_name(loop.iter if arguments else loop) == "range" and len(arguments) <= 2:
        return f"{source.text(loop.target)} == {source.operand(arguments[-1])} - 1"
    if len(arguments) == 1 and called_name(loop.iter) == "enumerate" and isinstance(arguments[0], ast.Name) and \
            isinstance(loop.target, ast.Tuple) and not loop.iter.keywords:
        # The len() of another iterable, such as a DataLoader, need not be its number of items.
        items = source.program.only_value(arguments[0])
        if isinstance(items, (ast.List, ast.ListComp)) or called_name(items) in ("list", "tuple", "chunk", "split") or \
                isinstance(getattr(items, "slice", None), ast.Slice):
            return f"{source.text(loop.target.elts[0])} == len({arguments[0].id}) - 1"
    raise NoPatch("the loop over the microbatches does not show which one is the last")


def _require_unused(program: Program, unreduced: list[Any], passes: list[Any], model: str) -> None:
    """`unreduced` has the nodes that may run while the ranks' gradients differ."""
    backward = [node for node in nodes_in(passes) if name_of(node) == "backward"]
    program.forbid((node for node in unreduced if node not in backward and _uses_gradients(program, node)),
                   "may use gradients that no_sync() has left unreduced")
    # The source does not show what a library does with the model or the optimizer.
    owners = {model, *(ast.unparse(each.value) for each in program.mentions("zero_grad")
                       if isinstance(each, ast.Attribute))}
    loop = [each for each in ancestors(passes[0]) if isinstance(each, (ast.For, ast.While))][-1:]
    in_loop = set(program.reached_from(loop or passes)) - set(program.forward_code())
    program.forbid(unknown_libraries(filter(in_loop.__contains__, unreduced)),
                   "may use gradients that no_sync() has left unreduced")
    program.forbid((node for node in unreduced if isinstance(node, ast.Call) and set(loop) & set(ancestors(node)) and
                    not program.definitions(called_name(node)) and not hasattr(builtins, called_name(node)) and
                    any(ast.unparse(each) in owners or called_name(each) == "parameters"
                        for each in (*node.args, *(keyword.value for keyword in node.keywords)))),
                   "may use gradients that no_sync() has left unreduced")


def skip_reductions(source: Source, lines: list[int], model: str) -> None:
    """`lines` are those of the forward pass and of the update. The attribute is the one that no_sync() sets, and is
    harmless in a run without DDP."""
    program, (forward, update) = source.program, map(source.statement_at, lines)
    statements = source.statements_between(forward, update)
    if len(statements) < 2:
        raise NoPatch("the update does not follow the forward pass in its function")
    program.forbid((each for each in program.mentions(*DDP_FEATURES) if not ast.unparse(each).endswith("=False")),
                   "depends on which backward passes reduce")
    *passes, last = statements
    if isinstance(passes[0], (ast.For, ast.While)):
        loop, passes = passes[0], passes[0].body
        program.forbid(filter(None, [enclosing(loop, ast.Try)]), "may end an accumulation early")
        condition = _is_last_iteration(source, loop)
        _require_unchanged(program, condition, passes, model)
        unreduced = [*program.reached_from(passes), *program.forward_code()]
    else:
        if isinstance(last, ast.If) and update in nodes_in(last.body):
            condition, reduced = _as_before(program, last.test, passes, model), last.body
        elif guard := next((each for each in passes if isinstance(each, ast.If) and
                            isinstance(each.body[-1], ast.Continue)), None):
            passes, block = passes[:passes.index(guard)], source.block_of(guard)
            condition = f"not ({_as_before(program, guard.test, passes, model)})"
            reduced = block[block.index(guard) + 1:]
        else:
            raise NoPatch("the loop does not show which microbatch is the last")
        # A decorator may register a function that the program never names.
        roots = [node for node in program.nodes if isinstance(node, ast.Module) or
                 getattr(node, "decorator_list", None) and not program.mentions(node.name)]
        unreduced = program.reached_from([*roots, source.scope_of(forward)], reduced.__contains__)
    if any(isinstance(node, ast.Call) and called_name(node) not in (*PURE_FUNCTIONS, "size", "numel") or
           isinstance(node, ast.NamedExpr) or isinstance(node, ast.Attribute) and
           any(each.decorator_list for each in program.definitions(node.attr))
           for node in ast.walk(ast.parse(condition))):
        raise NoPatch("the condition of the update calls a function")
    program.forbid((node for node in nodes_in(passes) if isinstance(node, (ast.Break, ast.Continue, ast.Return,
                                                                           ast.Yield))),
                   "may end an accumulation early")
    if not _always(passes, lambda each: each is forward) or \
            not _always(passes, lambda each: called_name(getattr(each, "value", None)) == "backward"):
        raise NoPatch("the loop does not show that every microbatch runs the forward and the backward pass")
    calls = [node for node in nodes_in(passes) if called_name(node) == "backward"]
    branches = {parent_of(parent_of(call)) for call in calls}
    if len(calls) > 1 and not (len(calls) == 2 and len(branches) == 1 and branches.pop() in nodes_in(passes) and
                               parent_of(calls[0]) not in source.block_of(parent_of(calls[1]))):
        raise NoPatch("a microbatch may run several backward passes")
    program.forbid((node for node in nodes_in(passes) if ast.unparse(node) == f"{model}.module" and
                    not isinstance(parent_of(node), ast.Attribute)), "may bypass DDP")
    _require_unused(program, unreduced, passes, model)
    if sum(isinstance(node, ast.Call) and ast.unparse(node.func) == model for node in ast.walk(forward)) != 1:
        program.forbid([*program.mentions("register_buffer", "Buffer"), *unknown_libraries(program.nodes)],
                       "may make buffers, which DDP does not broadcast under no_sync()")
    # DDP reads the flags in its forward pass. Restoring both keeps its broadcasts of buffers, and all its other calls.
    source.insert_after(forward, [f"{model}.require_backward_grad_sync = {model}.require_forward_param_sync = True"])
    first = next(each for each in passes if forward in ast.walk(each))
    source.insert_before(first, [f"{model}.require_backward_grad_sync = {condition}"])
