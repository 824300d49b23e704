"""Replaces a loop that updates one tensor after another in place, as an EMA does, by torch._foreach_* calls."""
from __future__ import annotations

import ast
from typing import Any

from stepcast_capture.edits.source import NoPatch, Source, called_name, variables_in

OPERATORS: dict[type, str] = {ast.Add: "add", ast.Sub: "sub", ast.Mult: "mul", ast.Div: "div"}
IN_PLACE = ("add_", "sub_", "mul_", "div_", "lerp_", "copy_")


class WeightLoop:
    def __init__(self, source: Source, loop: Any) -> None:
        self._source, self._loop, self._torch = source, loop, source.alias_of("torch")
        self._items = source.unused_name("items", loop)
        self._variables = variables_in(loop.target, ast.Store)

    def lines(self) -> list[str]:
        source, loop = self._source, self._loop
        body, condition = loop.body, ""
        if len(body) == 1 and isinstance(body[0], ast.If) and not body[0].orelse:
            body, condition = body[0].body, f" if {source.text(body[0].test)}"
        others = [node for node in ast.walk(source.scope_of(loop)) if getattr(node, "lineno", 0) > loop.end_lineno]
        # A state dict lists a tied weight twice, and one kernel must not update it twice.
        if loop.orelse or "state_dict" in source.text(loop.iter) or \
                self._variables & variables_in(others) - variables_in(others, ast.Store):
            raise NoPatch("its loop does more than update each weight once")
        target = source.operand(loop.target) if isinstance(loop.target, ast.Name) else ast.unparse(loop.target)
        calls = [call for statement in body for call in self._statement(statement)]
        return [f"{self._items} = [{target} for {source.text(loop.target)} in {source.text(loop.iter)}{condition}]",
                f"if {self._items}:", *source.indented(calls)]

    def _reject(self, node: ast.AST) -> NoPatch:
        return NoPatch(f"torch._foreach_* has no known equivalent of `{ast.unparse(node).splitlines()[0][:60]}`")

    def _varies(self, node: ast.AST) -> bool:
        return bool(variables_in(node) & self._variables)

    def _is_item(self, node: Any) -> bool:
        """Returns whether `node` names an existing tensor, such as p.grad, p.detach() or average[name]."""
        if isinstance(node, ast.Call):
            return called_name(node) == "detach" and self._is_item(node.func)
        return isinstance(node, ast.Name) or isinstance(node, (ast.Attribute, ast.Subscript)) and \
            self._is_item(node.value)

    def _value(self, node: Any) -> str:
        """Returns an expression for the list of the node's values in all iterations, or for its only value."""
        if not self._varies(node):
            if any(isinstance(each, ast.Call) for each in ast.walk(node)):  # It may differ in each iteration.
                raise self._reject(node)
            return self._source.text(node)
        if self._is_item(node):
            return f"[{self._source.text(node)} for {self._source.text(self._loop.target)} in {self._items}]"
        if not isinstance(node, ast.BinOp) or type(node.op) not in OPERATORS:
            raise self._reject(node)
        left, right = node.left, node.right
        if not self._varies(left):
            if not isinstance(node.op, (ast.Add, ast.Mult)):
                raise self._reject(node)
            left, right = right, left
        return f"{self._torch}._foreach_{OPERATORS[type(node.op)]}({self._value(left)}, {self._value(right)})"

    def _statement(self, statement: Any) -> list[str]:
        """Returns a call for each method of a chain such as average.mul_(decay).add_(weight, alpha=1 - decay)."""
        node: Any = statement.value if isinstance(statement, ast.Expr) else statement
        chain: list[Any] = []
        while called_name(node) in IN_PLACE and isinstance(node.func, ast.Attribute):
            chain.insert(0, node)
            node = node.func.value
        if not chain or not self._is_item(node) or not self._varies(node) or \
                any(each.arg is None or self._varies(each.value) for call in chain for each in call.keywords):
            raise self._reject(statement)
        return [f"{self._torch}._foreach_{called_name(call)}(" + ", ".join([
            *map(self._value, (node, *call.args)),
            *(f"{each.arg}={self._value(each.value)}" for each in call.keywords)]) + ")" for call in chain]


def use_foreach(source: Source, lines: list[int]) -> None:
    """Replaces those of the innermost loops around `lines` that have a known form, which at least one must have."""
    statements = [source.statement_at(line) for line in lines]
    loops = {next((each for each in source.ancestors(statement) if isinstance(each, ast.For) and
                   source.scope_of(each) is source.scope_of(statement)), None): None for statement in statements}
    failures = [NoPatch("its lines are in no `for` loop")] if None in loops else []
    for loop in filter(None, loops):
        try:
            source.replace_statements([loop], WeightLoop(source, loop).lines())
        except NoPatch as failure:
            failures.append(failure)
    if len(failures) == len(loops):
        raise failures[0]
