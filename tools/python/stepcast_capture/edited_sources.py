"""Makes Python read edited copies of the script's files, for `stepcast explain --check`. The copies exist only in
memory, so no isolation has to protect the user's files from them."""
from __future__ import annotations

import functools
import io
import json
import os
import tokenize
from importlib.machinery import SourceFileLoader
from typing import Any

VARIABLE = "STEPCAST_EDITED_LINES"  # the JSON list of hunks, as edits/__main__.py prints it
COMPARISON = "stepcast_capture.edits.real_numbers"  # the module that hunks call to have their code computed


def with_hunks(original: bytes, hunks: list[dict[str, Any]]) -> bytes:
    """Returns a file's contents after `hunks`, which are in ascending order. Each replaces `removed` lines from
    `line` on by `text`."""
    lines = original.splitlines(keepends=True)
    for hunk in reversed(hunks):
        lines[hunk["line"] - 1:hunk["line"] - 1 + hunk["removed"]] = [hunk["text"].encode()]
    return b"".join(lines)


def has_comparisons() -> bool:
    return COMPARISON in os.environ.get(VARIABLE, "")


@functools.cache
def install() -> None:
    hunks = json.loads(os.environ.get(VARIABLE, "[]"))
    if not hunks:
        return
    copies = {}
    for file in {hunk["file"] for hunk in hunks}:
        with open(file, "rb") as original:
            copies[file] = with_hunks(original.read(), [hunk for hunk in hunks if hunk["file"] == file])
    loader: Any = SourceFileLoader
    get_code, open_code, open_source = loader.get_code, io.open_code, tokenize.open

    def copy_of(path: Any) -> bytes | None:
        return copies.get(os.path.realpath(path))

    def get_edited_code(self: Any, fullname: str) -> Any:
        """Compiles an edited module without its cached bytecode, which is that of the original."""
        copy = copy_of(self.path)
        return get_code(self, fullname) if copy is None else self.source_to_code(copy, self.path)

    def open_edited_code(path: str) -> Any:
        return open_code(path) if (copy := copy_of(path)) is None else io.BytesIO(copy)

    def open_edited_source(filename: Any) -> Any:
        """Serves tracebacks, TorchScript and Triton, which read the source through linecache."""
        copy = copy_of(filename)
        return open_source(filename) if copy is None else io.TextIOWrapper(io.BytesIO(copy), "utf-8-sig")

    loader.get_code, io.open_code, tokenize.open = get_edited_code, open_edited_code, open_edited_source
