"""Edits that add statements, or move some into a function."""
from __future__ import annotations

import ast
import re
from typing import Any

from stepcast_capture.edits.effects import PureCode
from stepcast_capture.edits.outputs import UNUSED, is_one_tensor, terms_of_losses
from stepcast_capture.edits.program import Program, enclosing, is_stored, nodes_in, outer_variables
from stepcast_capture.edits.source import NoPatch, Source, ancestors, names_in, variables_in


def _as_lines(source: Source, code: str, near: ast.stmt) -> list[str]:
    """Formats one statement for the place `near`. A loop gets a variable that the script does not use there."""
    statement: Any = ast.parse(code).body[0]
    if "torch" in variables_in(statement) and (alias := source.alias_of("torch")) != "torch":
        code = re.sub(r"(?<![\w.])torch\.", f"{alias}.", code)
    if not isinstance(statement, ast.For):
        return [code]
    variable = ast.unparse(statement.target)
    code = re.sub(rf"(?<![\w.\"]){variable}\b", source.unused_name(variable, near), code)
    header, _, body = code.partition(": ")
    return [f"{header}:", *source.indented([body])]


def insert(source: Source, lines: list[int], code: str, *imports: str) -> None:
    """Inserts the statement `code` before the one that starts at the line."""
    statement = next((each for each in ast.walk(source.tree) if isinstance(each, ast.stmt) and each.lineno == lines[0]),
                     None) or source.statement_at(lines[0])
    for line in imports:
        source.add_import(line)
    source.insert_before(statement, _as_lines(source, code, statement))


def guard_hooks(source: Source) -> None:
    """By default, compiled code ignores a hook that a module gets after the compilation."""
    setting = "torch._dynamo.config.skip_nnmodule_hook_guards = False"
    if setting not in map(ast.unparse, source.tree.body):
        source.add_import(f"import torch._dynamo\n{setting}  # Recompile if a module gets a hook.")


def _inputs(source: Source, statements: list[Any]) -> list[str]:
    """Returns the variables of the enclosing functions, or of the script, that `statements` read before they assign
    them."""
    scopes: list[Any] = [each for each in ancestors(statements[0]) if isinstance(each, ast.FunctionDef)]
    scopes = scopes or [source.tree]
    variables = variables_in(scopes, ast.Store) | {
        node.arg if isinstance(node, ast.arg) else getattr(node, "asname", None) or node.name for scope in scopes
        for node in ast.walk(scope) if scope is not source.tree and node is not scopes[-1] and
        isinstance(node, (ast.arg, ast.alias, ast.FunctionDef))}
    inputs: list[str] = []
    for statement in statements:
        read = [*names_in(statement), *(name for each in ast.walk(statement) if isinstance(each, ast.AugAssign)
                                        for name in names_in(each.target, ast.Store))]
        own = {name for each in ast.walk(statement) if isinstance(each, ast.comprehension)
               for name in variables_in(each.target, ast.Store)}
        inputs += [name.id for name in sorted(read, key=lambda name: (name.lineno, name.col_offset))
                   if name.id in variables - own]
        variables -= always_assigned([statement])
    return list(dict.fromkeys(inputs))


def _may_be_unassigned(program: Program, name: ast.Name, statements: list[Any]) -> bool:
    """Returns whether only branches assign and read a variable, up to the end of `statements`."""
    def is_in_branch(use: Any) -> bool:
        return any(isinstance(each, (ast.If, ast.IfExp)) and each not in ancestors(statements[0]) and
                   use not in ast.walk(each.test) and name.id not in always_assigned([each]) for each in ancestors(use))

    uses = [use for use in program.uses_of(name) if use.lineno <= statements[-1].end_lineno]
    return any(map(is_stored, uses)) and all(map(is_in_branch, uses))


def always_assigned(statements: list[Any]) -> set[str]:
    return {name for each in statements for name in (
        always_assigned(each.body) & always_assigned(each.orelse) if isinstance(each, ast.If) else
        always_assigned(each.body) if isinstance(each, ast.With) else
        variables_in(getattr(each, "targets", []), ast.Store))}


def compile_lines(source: Source, lines: list[int], name: str) -> None:
    """Moves the statements from the first line to the last into a compiled function."""
    statements = source.statements_between(source.statement_at(min(lines)), source.statement_at(max(lines)))
    if not statements or not all(isinstance(each, (ast.Assign, ast.AugAssign, ast.Return, ast.Expr, ast.If))
                                 for each in statements):
        raise NoPatch("its lines are not a sequence of simple statements")
    returns = isinstance(statements[-1], ast.Return)
    inside = {node for each in statements for node in ast.walk(each)}
    if any(isinstance(node, (ast.Return, ast.Lambda, ast.GeneratorExp)) and node is not statements[-1] or
           getattr(node, "attr", "") == "backward" for node in inside):
        raise NoPatch("its lines also leave the block, keep code for later, or run the backward pass")
    pure = PureCode(source.program, "is not known to act the same in a compiled function")
    pure.accept(statements)
    read_elsewhere = {node.id for node in ast.walk(source.scope_of(statements[0]))
                      if isinstance(node, ast.Name) and node not in inside}
    inputs, assigned = _inputs(source, statements), variables_in(statements, ast.Store)
    if source.program.mentions("locals") or not enclosing(statements[0]):  # Code may read these without their names.
        read_elsewhere |= assigned
    source.program.forbid((name for name in names_in(statements) if name.id in inputs and
                           _may_be_unassigned(source.program, name, statements)),
                          "is assigned only in a branch, and a function would need it in every call")
    kept = assigned & {*read_elsewhere, *inputs}
    called = [node for node in pure.nodes if node not in inside]
    if unsure := sorted(kept - always_assigned(statements) - set(inputs) | assigned & outer_variables(called) |
                        set(filter(source.program.is_shared, assigned))):
        raise NoPatch(f"`{unsure[0]}` would not keep its value if these lines became a function")
    results = ", ".join(sorted(name for name in kept if name in read_elsewhere or
                               enclosing(statements[0], (ast.For, ast.While))))
    used = set.intersection(*terms_of_losses(source.program) or [set()])
    if "," in results and not returns:
        source.program.forbid((each for each in names_in(statements, ast.Store) if each not in used), UNUSED)
    source.program.forbid((each for each in nodes_in(statements) if isinstance(each, (ast.Assign, ast.Return)) and
                           not is_one_tensor(source.program, each.value, set()) and
                           variables_in(each, ast.Store) <= kept), UNUSED)
    call = f"{source.unused_name(name, source.tree.body[0])}({', '.join(inputs)})"
    body = source.lines_of(statements) + ([f"return {results}"] if results and not returns else [])
    source.define_before(statements[0], [f"@{source.alias_of('torch')}.compile", f"def {call}:",
                                         *source.indented(body)])
    source.replace_statements(statements, [("return " if returns else f"{results} = " if results else "") + call])
