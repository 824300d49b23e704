"""Makes Python read edited copies of the script's files, for `stepcast explain --check`. The copies exist only in
memory, so no isolation has to protect the user's files from them. A copy has the hunks of the patch, and then the
changes of syntax_changes.py, which keep the numbers of its lines."""
from __future__ import annotations

import ast
import functools
import io
import json
import os
import runpy
import tokenize
from importlib.machinery import SourceFileLoader
from typing import Any

VARIABLE = "STEPCAST_EDITED_LINES"  # the JSON list of hunks, as edits/__main__.py prints it
CHANGES_VARIABLE = "STEPCAST_CHANGES_IN_MEMORY"  # the JSON list of changes, with the lines of the user's files
NOT_CHECKED = "patch_not_computed"  # the code with which a capture tells patch_check.cpp that it cannot test an edit
COMPARISON = "stepcast_capture.edits.real_numbers"  # the module that hunks call to have their code computed


def with_hunks(original: bytes, hunks: list[dict[str, Any]]) -> bytes:
    """Returns a file's contents after `hunks`, which are in ascending order. Each replaces `removed` lines from
    `line` on by `text`."""
    lines = original.splitlines(keepends=True)
    for hunk in reversed(hunks):
        lines[hunk["line"] - 1:hunk["line"] - 1 + hunk["removed"]] = [hunk["text"].encode()]
    return b"".join(lines)


def changes_in_memory() -> list[dict[str, Any]]:
    return list(json.loads(os.environ.get(CHANGES_VARIABLE, "[]")))


@functools.cache
def install() -> None:
    hunks = json.loads(os.environ.get(VARIABLE, "[]"))
    changes = [change for change in changes_in_memory() if change["lines"]]
    if not hunks and not changes:
        return
    from stepcast_capture import syntax_changes
    copies = {}
    for file in {each["file"] for each in (*hunks, *changes)}:
        with open(file, "rb") as original:
            copies[file] = with_hunks(original.read(), [hunk for hunk in hunks if hunk["file"] == file])
    loader: Any = SourceFileLoader
    get_code, open_code, open_source = loader.get_code, io.open_code, tokenize.open

    def copy_of(path: Any) -> bytes | None:
        return copies.get(os.path.realpath(path))

    def compile_edited(source: Any, path: str, mode: str = "exec") -> Any:
        tree, file = ast.parse(source, path), os.path.realpath(path)
        for change in (each for each in changes if each["file"] == file):
            lines = [line + sum(hunk["text"].count("\n") - hunk["removed"] for hunk in hunks
                                if hunk["file"] == file and hunk["line"] + hunk["removed"] <= line)
                     for line in change["lines"]]
            syntax_changes.ACTIONS[change["action"]](tree, lines, *change["arguments"])
        return compile(tree, path, mode, dont_inherit=True)

    def get_edited_code(self: Any, fullname: str) -> Any:
        """Compiles an edited module without its cached bytecode, which is that of the original."""
        copy = copy_of(self.path)
        return get_code(self, fullname) if copy is None else compile_edited(copy, self.path)

    def open_edited_code(path: str) -> Any:
        return open_code(path) if (copy := copy_of(path)) is None else io.BytesIO(copy)

    def open_edited_source(filename: Any) -> Any:
        """Serves tracebacks, TorchScript and Triton, which read the source through linecache."""
        copy = copy_of(filename)
        return open_source(filename) if copy is None else io.TextIOWrapper(io.BytesIO(copy), "utf-8-sig")

    loader.get_code, io.open_code, tokenize.open = get_edited_code, open_edited_code, open_edited_source
    vars(runpy)["compile"] = compile_edited  # run_path() compiles the main script without a loader.
