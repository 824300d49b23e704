"""All of the user's Python files that a capture has read. Functions and attributes are matched by name, in any file."""
from __future__ import annotations

import ast
import os
from collections.abc import Iterable
from typing import Any

from stepcast_capture.edits.source import NoPatch, Source, ancestors, enclosing, is_stored, name_of, nodes_in, parent_of


def _resolve_imports(tree: ast.Module, own: set[str]) -> None:
    """Gives each imported name its full path, which starts with a dot for a module among the user's `own`."""
    nodes, paths = nodes_in([tree]), {}
    for alias in (node for node in nodes if isinstance(node, ast.alias)):
        statement, first = parent_of(alias), alias.name.partition(".")[0]
        module = "." * statement.level + (statement.module or "") if isinstance(statement, ast.ImportFrom) else ""
        path = f"{module}.{alias.name}" if module else alias.name if alias.asname else first
        is_own = module in own or f"{module}.{alias.name}".lstrip(".") in own
        paths[alias.asname or first] = "." * is_own + path
    named = [(node, name) for node in nodes if (name := getattr(node, "id", getattr(node, "arg", ""))) in paths]
    local = {(enclosing(node), name) for node, name in named if is_stored(node) or isinstance(node, ast.arg)}
    local |= {(enclosing(node), node.name) for node in nodes if isinstance(node, ast.FunctionDef)}
    local |= {(None, name) for node in nodes if isinstance(node, ast.Global) for name in node.names}
    for node, name in named:
        if isinstance(node, ast.Name) and not any((scope, name) in local for scope in (*ancestors(node), None)):
            vars(node)["imported"] = paths[name]


class Program:
    def __init__(self, sources: dict[str, Source]) -> None:
        self._files = {source.tree: os.path.basename(file) for file, source in sources.items()}
        self.nodes = nodes_in(self._files)
        modules = [file.removesuffix(".py").removesuffix("/__init__").split("/") for file in sources]
        own = {".".join(parts[start:]) for parts in modules for start in range(1, len(parts))} - {"torch"}
        for tree in self._files:
            _resolve_imports(tree, own)
        self.functions = {node.name for node in self.nodes if isinstance(node, ast.FunctionDef)}

    def mentions(self, *names: str) -> list[Any]:
        return [node for node in self.nodes if name_of(node) in names]

    def quoted(self, node: Any) -> str:
        text = ast.unparse(node).splitlines()[0][:60]
        return f"`{text}` in {self._files[enclosing(node, ast.Module)]}"

    def forbid(self, nodes: Iterable[Any], clause: str) -> None:
        """Raises NoPatch if there are any `nodes`. `clause` continues a sentence that starts with the first one."""
        for node in nodes:
            raise NoPatch(f"{self.quoted(node)} {clause}")
