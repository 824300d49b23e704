"""Adds a branch with torch._foreach_* calls to a loop that updates one tensor after another in place, as an EMA does.
The loop stays as the other branch."""
from __future__ import annotations

import ast
import re
from typing import Any

from stepcast_capture.edits.program import Program
from stepcast_capture.edits.source import NoPatch, Source, ancestors, called_name, nodes_in, variables_in

OPERATORS: dict[type, str] = {ast.Add: "add", ast.Sub: "sub", ast.Mult: "mul", ast.Div: "div"}
IN_PLACE = ("add_", "sub_", "mul_", "div_", "lerp_", "copy_")
# The functions that may choose the tensors. Their results do not depend on what earlier iterations have computed.
SELECTORS = ("zip", "enumerate", "range", "len", "list", "items", "keys", "values", "parameters", "named_parameters",
             "buffers", "named_buffers", "isinstance", "startswith", "endswith", "dim", "is_floating_point")


class WeightLoop:
    def __init__(self, source: Source, program: Program, loop: Any) -> None:
        self._source, self._functions, self._loop = source, program.functions, loop
        self._items = source.unused_name("items", loop)
        self._variables = variables_in(loop.target, ast.Store)
        self._operands: dict[str, str] = {}  # for each tensor that an iteration names: the list of its values
        # The operands that all iterations share. Only those of a multiplication may be tensors.
        self._numbers: dict[str, None] = {}
        self._factors: dict[str, None] = {}

    def lines(self) -> list[str]:
        source, loop = self._source, self._loop
        body, tests = loop.body, []
        if len(body) == 1 and isinstance(body[0], ast.If) and not body[0].orelse:
            body, tests = body[0].body, [body[0].test]
        if loop.orelse or any(isinstance(node, ast.Call) and called_name(node) not in SELECTORS or
                              isinstance(node, (ast.NamedExpr, ast.GeneratorExp, ast.Starred)) or
                              getattr(node, "attr", called_name(node)) in self._functions
                              for node in nodes_in([loop.iter, *tests])):
            raise NoPatch("its loop does more than update each weight once")
        calls = [call for statement in body for call in self._statement(statement)]
        target, condition = ast.unparse(loop.target), "".join(f" if {source.operand(each)}" for each in tests)
        items = f"[{target} for {source.text(loop.target)} in {source.operand(loop.iter)}{condition}]"
        containers = [*self._iterated(loop.iter), *(node.value for node in nodes_in(loop.body) if
                                                    isinstance(node, ast.Subscript) and not self._varies(node.value))]
        if containers:
            listed = ", ".join(dict.fromkeys(map(source.text, containers)))
            items += f" if {source.guard('are_containers')}({listed}) else []"
        operands = ", ".join(f"[{', '.join(each)}]" for each in (self._operands.values(), self._numbers, self._factors))
        premise = source.unused_name("can_batch", loop)
        test = f"{premise} = {self._items} and {source.guard('are_independent')}({operands})"
        fused = [*calls, f"{source.text(loop.target)} = {self._items}[-1]"]  # Later code may read these variables.
        original = [f"for {target} in {self._items}:", *source.indented(list(map(ast.unparse, body)))]
        mark = source.comparison(old="\n".join(original), premise=premise, updated=True,
                                 new="\n".join([test, f"if {premise}:", *source.indented(fused)]))
        return [f"{self._items} = {items}", mark + test, f"if {premise}:", *source.indented(fused),
                "else:", *source.indented(source.lines_of([loop]))]

    def _iterated(self, node: Any) -> list[Any]:
        """Returns the objects from which the expression `node` takes the loop's items, except for modules."""
        if called_name(node) in ("zip", "enumerate", "list"):
            arguments = node.args if called_name(node) == "zip" else node.args[:1]
            return [each for argument in arguments for each in self._iterated(argument)]
        if called_name(node) in ("items", "keys", "values"):
            return self._iterated(node.func.value)
        return [] if isinstance(node, ast.Call) else [node]

    def _reject(self, node: ast.AST) -> NoPatch:
        return NoPatch(f"torch._foreach_* has no known equivalent of `{ast.unparse(node).splitlines()[0][:60]}`")

    def _varies(self, node: ast.AST) -> bool:
        return bool(variables_in(node) & self._variables)

    def _is_item(self, node: Any) -> bool:
        """Returns whether `node` names an existing tensor, such as p.grad, p.detach() or average[name]."""
        if isinstance(node, ast.Call):
            return called_name(node) == "detach" and self._is_item(node.func)
        return isinstance(node, ast.Name) or isinstance(node, (ast.Attribute, ast.Subscript)) and \
            self._is_item(node.value) and getattr(node, "attr", "") not in self._functions and \
            not any(called_name(each) not in ("", "detach", "replace", "removeprefix") for each in ast.walk(node))

    def _value(self, node: Any, is_factor: bool = False) -> str:
        """Returns an expression for the list of the node's values in all iterations, or for its only value."""
        if not self._varies(node):
            if any(isinstance(each, ast.Call) or getattr(each, "attr", "") in self._functions
                   for each in ast.walk(node)):  # A call or a property may differ in each iteration.
                raise self._reject(node)
            (self._factors if is_factor else self._numbers)[self._source.text(node)] = None
            return self._source.text(node)
        if self._is_item(node):
            values = f"[{self._source.text(node)} for {self._source.text(self._loop.target)} in {self._items}]"
            self._operands.setdefault(re.sub(r"\.data\b|\.detach\(\)", "", ast.unparse(node)), values)
            return values
        if not isinstance(node, ast.BinOp) or type(node.op) not in OPERATORS:
            raise self._reject(node)
        left, right = node.left, node.right
        if not self._varies(left):
            if not isinstance(node.op, (ast.Add, ast.Mult)):
                raise self._reject(node)
            left, right = right, left
        name = OPERATORS[type(node.op)]
        return f"torch._foreach_{name}({self._value(left)}, {self._value(right, name == 'mul')})"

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
        return [f"torch._foreach_{called_name(call)}(" + ", ".join([
            self._value(node), *(self._value(each, called_name(call) == "mul_") for each in call.args),
            *(f"{each.arg}={self._value(each.value)}" for each in call.keywords)]) + ")" for call in chain]


def use_foreach(source: Source, program: Program, lines: list[int]) -> None:
    """Replaces those of the innermost loops around `lines` that have a known form, which at least one must have."""
    statements = [source.statement_at(line) for line in lines]
    loops = {next((each for each in ancestors(statement) if isinstance(each, ast.For) and
                   source.scope_of(each) is source.scope_of(statement)), None): None for statement in statements}
    failures = [NoPatch("its lines are in no `for` loop")] if None in loops else []
    for loop in filter(None, loops):
        try:
            source.replace_statements([loop], WeightLoop(source, program, loop).lines())
        except NoPatch as failure:
            failures.append(failure)
    if len(failures) == len(loops):
        raise failures[0]
