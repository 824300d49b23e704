"""Turns the changes that an edit asks for (sim/apps/choose/advice/edit.h) into a patch of the user's files."""
from __future__ import annotations

import ast
import difflib
import importlib.util
import json
import os
import pathlib
from collections.abc import Callable, Iterator
from typing import Any

from stepcast_capture.edited_sources import with_hunks
from stepcast_capture.edits import attention, switches, weight_loops
from stepcast_capture.edits.program import Program
from stepcast_capture.edits.source import NoPatch, Source, called_name, parent_of

ACTIONS: dict[str, Callable[..., None]] = {"sdpa": attention.fuse, "foreach": weight_loops.use_foreach}


def _lines(data: bytes) -> list[str]:
    return [line.decode() for line in data.splitlines(keepends=True)]


def _hunks(file: str, old: list[str], new: list[str]) -> Iterator[dict[str, Any]]:
    """Yields the differences in ascending order. A line that is only indented gets a separate hunk, so that its number
    can be traced back."""
    matcher = difflib.SequenceMatcher(None, [line.strip() for line in old], [line.strip() for line in new], False)
    for kind, begin, end, new_begin, new_end in matcher.get_opcodes():
        if kind != "equal":
            yield {"file": file, "line": begin + 1, "removed": end - begin, "text": "".join(new[new_begin:new_end])}
            continue
        for index, line in enumerate(new[new_begin:new_end], begin):
            if line != old[index]:
                yield {"file": file, "line": index + 1, "removed": 1, "text": line}


def _quoted(path: str) -> str:
    return json.dumps(path, ensure_ascii=False) if any(letter in ' "\\\t\n' for letter in path) else path


def _diff(path: str, old: list[str], new: list[str]) -> str:
    a, b = _quoted(f"a/{path}"), _quoted(f"b/{path}")
    lines = [line if line.endswith("\n") else f"{line}\n\\ No newline at end of file\n"
             for line in difflib.unified_diff(old, new, a, b)]
    return f"diff --git {a} {b}\n" + "".join(lines)


def _folders(files: list[str], of_command: str) -> tuple[pathlib.Path, pathlib.Path]:
    """Returns the folder that the diff's paths start from, and one in which `git apply` reaches all files. In a
    repository, git takes paths from its root, and silently skips the files outside the current folder."""
    shared = pathlib.Path(os.path.commonpath([os.path.dirname(file) for file in files] or [of_command]))
    command = pathlib.Path(os.path.realpath(of_command))
    root = next((each for each in (shared, *shared.parents) if (each / ".git").exists()), None)
    if shared.is_relative_to(command) and (root is None or command.is_relative_to(root)):
        return root or command, command
    return root or shared, root or shared


def _imported_files(file: str, source: Source, folders: set[str]) -> Iterator[str]:
    """Yields the user's files that `source` may import. A capture has not read those that only a later step needs."""
    for node in ast.walk(source.tree):
        names = [node.value] if isinstance(node, ast.Constant) and called_name(parent_of(node)) == "import_module" \
            else [each.name for each in getattr(node, "names", ()) if isinstance(each, ast.alias)]
        module = getattr(node, "module", None) or ""
        start = {os.path.join(os.path.dirname(file), *[".."] * (getattr(node, "level", 0) - 1)), *folders}
        for name in (module, *(f"{module}.{name}" for name in names)) if names else ():
            paths = (os.path.join(each, *name.split(".")) + end for each in start for end in (".py", "/__init__.py"))
            yield from (os.path.realpath(path) for path in paths if os.path.isfile(path))


def _patch(request: dict[str, Any]) -> dict[str, Any]:
    originals: dict[str, bytes] = {}
    sources: dict[str, Source] = {}
    changed = sorted({os.path.realpath(each["file"]) for each in (*request["hunks"], *request["changes"])})
    standard = os.path.dirname(os.path.realpath(os.__file__)) + os.sep
    others = (file for file in map(os.path.realpath, request["files"]) if not str(file).startswith(standard))
    files = sorted({*changed, *others})
    folders = {str(os.path.dirname(file)) for file in files}
    for file in files:  # The list grows by the files that these import.
        originals[file] = pathlib.Path(file).read_bytes()
        data = with_hunks(originals[file], [each for each in request["hunks"] if each["file"] == file])
        sources[file] = Source(data if file in changed else importlib.util.decode_source(data).encode())
        files += sorted({*_imported_files(file, sources[file], folders)} - {*files})
    program, rule = Program(sources), request["rule"]
    switch = switches.own_switch(program, rule)
    flag = switches.compile_flag(program, switch) if switch and rule == "compile" else ""
    for change in request["changes"]:
        source = sources[os.path.realpath(change["file"])]
        ACTIONS[change["action"]](source, program, change["lines"], *change["arguments"])
    texts = {file: (_lines(originals[file]), _lines(sources[file].edited())) for file in changed}
    compared = [hunk for file in changed for hunk in _hunks(file, texts[file][0], _lines(sources[file].edited(True)))]
    root, folder = _folders(list(texts), request["folder"])
    return {"hunks": [hunk for file, (old, new) in texts.items() for hunk in _hunks(file, old, new)],
            "diff": "".join(_diff(os.path.relpath(file, root), old, new) for file, (old, new) in texts.items()
                            if old != new),
            "folder": str(folder), "flag": flag, "switch": program.quoted(switch) if switch and not flag else "",
            "comparing_hunks": json.dumps(compared) if any(each.pieces for each in sources.values()) else ""}


def answer(request: dict[str, Any]) -> dict[str, Any]:
    """The request has the `hunks` of the earlier edits, the `rule` and the `changes` of the next one, whose lines are
    those after the hunks, the user's Python `files`, and the command's `folder`. The answer has a `reason`, or else the
    `hunks` and the `diff` of all edits, the `folder` in which the diff applies, and what ScriptPatch::LastEdit holds
    (sim/apps/choose/advice/script_patch.h)."""
    try:
        return _patch(request)
    except (NoPatch, OSError) as error:
        return {"reason": str(error)}
    except Exception as error:
        return {"reason": f"stepcast's patcher has a bug, which is no fault of the script: {error!r}"}
