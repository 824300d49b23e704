"""Parses and runs the script, -m module or -c code that follows the interpreter's options on a Python command line."""
from __future__ import annotations

import dataclasses
import importlib
import linecache
import os
import runpy
import sys
import types

from stepcast_capture import edited_sources
from stepcast_capture.settings import USAGE, fail

# These programs and modules start the ranks of another program.
LAUNCHERS = ("torchrun", "accelerate", "accelerate-launch", "deepspeed", "ds", "torch.distributed.run",
             "torch.distributed.launch", "accelerate.commands.launch", "accelerate.commands.accelerate_cli",
             "deepspeed.launcher.runner")
INLINE_FILE = "<command>"  # the file name of a program from -c or from standard input


@dataclasses.dataclass
class Program:
    name: str  # a file, a module, "-c" or "-"
    arguments: list[str]
    is_module: bool = False
    text: str | None = None  # the source of a program that has no file

    @property
    def is_launcher(self) -> bool:
        return os.path.basename(self.name) in LAUNCHERS

    def run(self) -> None:
        sys.argv = [self.name, *self.arguments]
        edited_sources.install()
        if self.text is None and not self.is_module and not os.path.exists(self.name):
            fail(f"{self.name}: no such file in {os.getcwd()}", USAGE)
        if not getattr(sys.flags, "safe_path", sys.flags.isolated):
            sys.path.insert(0, "" if self.text is not None else os.getcwd() if self.is_module else
                            os.path.dirname(os.path.realpath(self.name)))
        if self.text is not None:
            linecache.cache[INLINE_FILE] = (len(self.text), None, self.text.splitlines(True), INLINE_FILE)
            main = sys.modules["__main__"] = types.ModuleType("__main__")
            exec(compile(self.text, INLINE_FILE, "exec", dont_inherit=True), vars(main))
        elif not self.is_module:
            runpy.run_path(os.path.abspath(self.name), run_name="__main__")
        # Import launchers normally. runpy would run a fresh copy of the module, without the patches from launchers.py.
        elif self.is_launcher:
            importlib.import_module(self.name).main()
        else:
            runpy.run_module(self.name, run_name="__main__", alter_sys=True)


def reads_standard_input(words: list[str]) -> bool:
    return words in ([], ["--"]) or words[0] == "-"


def program_of(words: list[str], standard_input: str = "") -> Program:
    """Parses `words`, the Python arguments after the interpreter's options. For `python -`, the source is read from the
    file `standard_input`, where the parent process has saved it, or from stdin if no file is given."""
    if reads_standard_input(words):
        with open(standard_input or 0, encoding="utf-8", closefd=bool(standard_input)) as file:
            return Program("-", words[1:], text=file.read())
    if words[0] == "--":
        return Program(words[1], words[2:])
    if not words[0].startswith(("-m", "-c")):
        return Program(words[0], words[1:])
    value, *arguments = words[1:] if len(words[0]) == 2 else [words[0][2:], *words[1:]]
    return Program(value, arguments, is_module=True) if words[0][1] == "m" else Program("-c", arguments, text=value)
