"""A Python file under change. It is edited as text at the positions of its syntax tree, so that its comments and its
formatting stay."""
from __future__ import annotations

import ast
import functools
import os
import pathlib
import re
from collections.abc import Iterable, Iterator
from typing import Any

from stepcast_capture.edited_sources import COMPARISON

SCOPES = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Module)
ATOMS = (ast.Name, ast.Attribute, ast.Subscript, ast.Call)
PIECE_MARK = "__stepcast_compares_piece_{}__; "


class NoPatch(Exception):
    """The source has a form in which the edit cannot be made safely. The message is a clause for the user."""


def parent_of(node: Any) -> Any:
    return getattr(node, "parent", None)


def ancestors(node: Any) -> Iterator[Any]:
    while node := parent_of(node):
        yield node


def enclosing(node: ast.AST, kind: Any = ast.FunctionDef) -> Any:
    return next((each for each in ancestors(node) if isinstance(each, kind)), None)


def nodes_in(roots: Iterable[ast.AST]) -> list[Any]:
    return [node for root in roots for node in ast.walk(root)]


def is_stored(node: ast.AST) -> bool:
    return isinstance(getattr(node, "ctx", None), (ast.Store, ast.Del))


def name_of(node: Any) -> str:
    """Returns "b" for b, a.b and f(b=1), and otherwise "". A function that is imported under an alias has its original
    name."""
    if hasattr(node, "imported") and not isinstance(parent_of(node), ast.Attribute):
        return str(node.imported.rpartition(".")[2])
    return node.arg or "" if isinstance(node, ast.keyword) else getattr(node, "id", getattr(node, "attr", ""))


def called_name(node: Any) -> str:
    """Returns "softmax" for both softmax(x) and F.softmax(x), and "" for a node that is no such call."""
    return name_of(node.func) if isinstance(node, ast.Call) else ""


def library_path(node: Any) -> str:
    """Returns "torch.nn.functional.gelu" for F.gelu, and "" unless `node` is the whole name of a library's member."""
    if isinstance(parent_of(node), ast.Attribute):
        return ""
    members = ""
    while isinstance(node, ast.Attribute):
        node, members = node.value, f".{node.attr}{members}"
    path: str = getattr(node, "imported", ".")
    return "" if path.startswith(".") else path + members


def names_in(nodes: Any, context: type = ast.Load) -> list[ast.Name]:
    """Returns the variables that a node or a list of nodes reads, or with ast.Store those that it assigns."""
    return [each for node in (nodes if isinstance(nodes, list) else [nodes]) for each in ast.walk(node)
            if isinstance(each, ast.Name) and isinstance(each.ctx, context)]


def variables_in(nodes: Any, context: type = ast.Load) -> set[str]:
    return {name.id for name in names_in(nodes, context)}


@functools.cache
def _guards() -> dict[str, str]:
    text = pathlib.Path(__file__).with_name("guards.py").read_text()
    text = re.sub(r"def \w+\([^>]*> \w+:", lambda head: re.sub(r": Any| -> \w+", "", head[0]).replace(" = ", "="), text)
    return {each.name: ast.get_source_segment(text, each) or "" for each in ast.parse(text).body
            if isinstance(each, ast.FunctionDef)}


def _hide_guards(tree: ast.Module) -> set[str]:
    """Returns the functions that earlier patches have added, and drops their code, which is no risk to an edit."""
    found = [each for each in tree.body if isinstance(each, ast.FunctionDef) and each.name in _guards() and
             ast.dump(each) == ast.dump(ast.parse(_guards()[each.name]).body[0])]
    for each in found:
        del each.body[1:]
    return {each.name for each in found}


class Source:
    def __init__(self, data: bytes) -> None:
        try:
            self.tree = ast.parse(data.decode("utf-8-sig"))
        except (SyntaxError, ValueError) as error:
            raise NoPatch("the file is not Python source in UTF-8") from error
        self._guards = _hide_guards(self.tree)
        self._data, self._lines = data, data.removeprefix(b"\xef\xbb\xbf").splitlines(keepends=True)
        self._starts = [len(data) - sum(map(len, self._lines))]
        for line in self._lines:
            self._starts.append(self._starts[-1] + len(line))
        self._newline = "\r\n" if self._lines and self._lines[0].endswith(b"\r\n") else "\n"
        for node in ast.walk(self.tree):
            for child in ast.iter_child_nodes(node):
                if child._fields or isinstance(child, ast.stmt):  # All trees share the nodes of operators.
                    vars(child)["parent"] = node
        self.pieces: list[dict[str, Any]] = []  # the arguments of comparison()
        self._replacements: list[tuple[int, int, str]] = []

    def text(self, node: Any) -> str:
        """Returns a node's source. One of several lines is joined, since it may lose the brackets around it."""
        begin, end = self._span(node)
        return self._data[begin:end].decode() if node.lineno == node.end_lineno else ast.unparse(node)

    def text_before(self, node: Any) -> str:
        """Returns the part of a node's first line that precedes it."""
        return self._lines[node.lineno - 1][:node.col_offset].decode()

    def operand(self, node: Any) -> str:
        """Like text(), but in parentheses unless a method can be called on it as it is."""
        return self.text(node) if isinstance(node, ATOMS) else f"({self.text(node)})"

    def scope_of(self, node: ast.AST) -> Any:
        return next(each for each in ancestors(node) if isinstance(each, SCOPES))

    def statement_at(self, line: int) -> Any:
        """Returns the innermost statement that contains `line`."""
        found = [node for node in ast.walk(self.tree)
                 if isinstance(node, ast.stmt) and node.lineno <= line <= (node.end_lineno or 0)]
        if not found:
            raise NoPatch("its line has no statement")
        return found[-1]

    @staticmethod
    def block_of(statement: ast.AST) -> list[Any]:
        return next(value for _, value in ast.iter_fields(parent_of(statement))
                    if isinstance(value, list) and statement in value)

    def statements_between(self, first: ast.stmt, last: ast.stmt) -> list[Any]:
        """Returns the statements of the innermost block that contains both, from the one that contains `first` to the
        one that contains `last`. Returns [] if `last` comes first."""
        if self.scope_of(first) is not self.scope_of(last):
            raise NoPatch("its lines are in different functions")
        around_last = [last, *ancestors(last)]
        for begin in (first, *ancestors(first)):
            block = self.block_of(begin) if isinstance(begin, ast.stmt) else []
            if end := next((each for each in around_last if each in block), None):
                return block[block.index(begin):block.index(end) + 1]
        return []

    def indent_of(self, statement: Any) -> str:
        before = self.text_before(statement)
        after = self._lines[statement.end_lineno - 1][statement.end_col_offset:].strip(b"; \t\r\n")
        if before.strip() or after[:1] not in (b"", b"#"):
            raise NoPatch("its statement shares a line with another")
        return before

    def indent_unit(self) -> str:
        statements: list[Any] = self.tree.body
        blocks = (node.body[0] for node in statements if getattr(node, "name", "") not in self._guards
                  if isinstance(getattr(node, "body", None), list) and node.body[0].lineno > node.lineno)
        return next(map(self.text_before, blocks), "    ")

    def lines_of(self, statements: list[Any]) -> list[str]:
        """Returns the lines of adjacent statements without their common indentation and their line ends."""
        indent = os.path.commonprefix([self.indent_of(each) for each in statements])
        first, last = statements[0].lineno, statements[-1].end_lineno
        for node in (each for statement in statements for each in ast.walk(statement)):
            if isinstance(node, (ast.Constant, ast.JoinedStr)) and node.lineno != node.end_lineno and \
                    re.search(rb"\"\"\"|'''|\\\r?\n", self._data[slice(*self._span(node))]):
                raise NoPatch("indenting its statements would change a string of several lines")
        return [line.decode().rstrip("\r\n").removeprefix(indent) for line in self._lines[first - 1:last]]

    def indented(self, lines: list[str]) -> list[str]:
        return [self.indent_unit() + line if line.strip() else "" for line in lines]

    def unused_name(self, name: str, near: ast.AST) -> str:
        """Returns `name`, or a variant of it that no code around `near` uses."""
        scope = self.scope_of(near)
        taken = {getattr(node, key, None) for node in ast.walk(scope) for key in ("id", "arg", "name", "asname")}
        return next(each for each in (name, *(f"{name}_{number}" for number in range(2, len(taken) + 3)))
                    if each not in taken)

    def replace_statements(self, statements: list[Any], lines: list[str]) -> None:
        self.indent_of(statements[-1])
        self._replace(self._starts[statements[0].lineno - 1], self._starts[statements[-1].end_lineno],
                      self._block(self.indent_of(statements[0]), lines))

    def insert_before(self, statement: Any, lines: list[str]) -> None:
        """Inserts `lines` above the statement, its decorators and the comment that precedes it."""
        line = min(each.lineno for each in (statement, *getattr(statement, "decorator_list", ())))
        while line > 2 and self._lines[line - 2].lstrip().startswith(b"#"):
            line -= 1
        self._replace(self._starts[line - 1], self._starts[line - 1], self._block(self.indent_of(statement), lines))

    def guard(self, name: str) -> str:
        """Copies a function of guards.py below the file's imports, and returns the name that it gets."""
        if name in self._guards:
            return name
        if any(isinstance(node, ast.Name) and node.id == "torch" and is_stored(node) for node in ast.walk(self.tree)):
            raise NoPatch("its file has a variable named `torch`")
        own = self.unused_name(name, self.tree.body[0])
        self.add_import("import torch")
        self.add_import(f"\n\n{_guards()[name].replace(name, own, 1)}\n")
        return own

    def insert_after(self, statement: Any, lines: list[str]) -> None:
        end = self._starts[statement.end_lineno]
        self._replace(end, end, ("" if self._data[:end].endswith(b"\n") else self._newline) +
                      self._block(self.indent_of(statement), lines))

    def add_import(self, line: str) -> None:
        """Adds an import after the first group of imports that has PyTorch's, or else after the file's first group.
        Statements before that group may set variables that PyTorch reads when it is imported."""
        body, is_import = self.tree.body, [isinstance(each, (ast.Import, ast.ImportFrom)) for each in self.tree.body]
        imports = [ast.unparse(each) if is_one else "" for each, is_one in zip(body, is_import)]
        if line in imports:
            return
        if not any(is_import):
            return self.insert_before(body[ast.get_docstring(self.tree) is not None], [line])
        index = next((index for index, text in enumerate(imports) if " torch" in text), is_import.index(True))
        while is_import[index + 1:index + 2] == [True]:
            index += 1
        self.insert_after(body[index], [line])

    def comparison(self, **piece: Any) -> str:
        """Returns a mark for the start of a simple statement, at which the check calls real_numbers.compare(piece)."""
        self.pieces.append(piece)
        return PIECE_MARK.format(len(self.pieces) - 1)

    def edited(self, compares: bool = False) -> bytes:
        """Returns the new contents. With `compares`, each mark becomes the call of its comparison."""
        data = self._replaced()
        for number, piece in enumerate(self.pieces):
            call = f"__import__('{COMPARISON}', fromlist=['compare']).compare({piece!a}); "
            data = data.replace(PIECE_MARK.format(number).encode(), call.encode() * compares)
        return data

    def _replaced(self) -> bytes:
        data, limit = self._data, len(self._data)
        # Of two insertions at one position, the earlier one ends up first.
        for begin, end, text in reversed(sorted(self._replacements, key=lambda each: each[:2])):
            if end > limit:
                raise NoPatch("two of its changes overlap")
            data, limit = data[:begin] + text.encode() + data[end:], begin
        try:
            compile(data, "edited", "exec", dont_inherit=True)
        except SyntaxError as error:
            raise NoPatch(f"the edited file would not be valid Python: {error.msg}") from error
        return data

    def _span(self, node: Any) -> tuple[int, int]:
        return self._offset(node.lineno, node.col_offset), self._offset(node.end_lineno, node.end_col_offset)

    def _offset(self, line: int, column: int) -> int:
        return self._starts[line - 1] + column

    def _block(self, indent: str, lines: list[str]) -> str:
        return "".join((indent + line if line else "") + "\n" for line in lines)

    def _replace(self, begin: int, end: int, text: str) -> None:
        replacement = (begin, end, text.replace("\r\n", "\n").replace("\n", self._newline))
        if replacement not in self._replacements:
            self._replacements.append(replacement)
