"""Reports where the script acts on a value that is not known without real training."""
from __future__ import annotations

import contextlib
import dis
import functools
import sys
from collections.abc import Callable, Iterator
from types import CodeType
from typing import Any

from stepcast_capture.call_site import source_line
from stepcast_capture.script_names import frames_from
from stepcast_capture.settings import printable
from stepcast_capture.source_files import shown_file


@functools.cache
def _reaches_a_branch(code: CodeType, offset: int) -> bool:
    """Returns whether a later branch of `code` compares the result of the call at `offset`, also through variables."""
    variables: set[str] = set()
    depends, compares = True, False  # Both describe the current expression.
    for each in (each for each in dis.get_instructions(code) if each.offset > offset):
        names = set(each.argrepr.split(", ")) - {""}
        if each.opname.startswith("POP_JUMP") and compares:
            return True
        if each.opname.startswith("STORE"):
            variables = variables | names if depends else variables - names
        if each.opname.startswith(("STORE", "POP", "RETURN")):
            depends = compares = False
        depends |= "LOAD" in each.opname and bool(names & variables)
        compares |= depends and each.opname == "COMPARE_OP" and each.argval not in ("==", "!=")
    return False


class Findings:
    """The warnings of a capture, each with the first source lines at which it applies."""

    MAX_LINES = 3

    def __init__(self) -> None:
        self._lines: dict[tuple[str, str], list[str]] = {}  # maps a warning's (code, text) to its source lines
        self._reports_guesses = True

    def warn(self, code: str, text: str, source: str | None = None) -> None:
        """Adds a warning at the line `source` (default: the script's current line). `code` is a machine-readable ID
        that is stable across releases."""
        lines = self._lines.setdefault((code, text), [])
        source = source_line() if source is None else source
        if source and source not in lines and len(lines) < self.MAX_LINES:
            lines.append(source)

    def guessed(self, use: str, value: str = "1") -> None:
        if self._reports_guesses:
            self.warn("guessed_value",
                      f"a value that only real training knows {use}; it was taken to be {value}, and a real step "
                      "may differ")

    def read_unknown_scalar(self, value: str = "1") -> None:
        """Warns if the script's running function branches on the scalar that it reads. The results of float() and
        cpu() have plain types, so they cannot report a comparison themselves."""
        frame = next((each for each in frames_from(sys._getframe(1))
                      if shown_file(each.f_code.co_filename, each.f_code.co_name)[1]), None)
        if frame and _reaches_a_branch(frame.f_code, frame.f_lasti):
            self.guessed("chose a branch", value)

    @contextlib.contextmanager
    def without_guesses(self) -> Iterator[None]:
        """Suppresses warnings about guessed values within a `with` block, for callers that know the real values."""
        outer, self._reports_guesses = self._reports_guesses, False
        try:
            yield
        finally:
            self._reports_guesses = outer

    def header(self) -> dict[str, list[str]]:
        """Returns the warnings as members of a record's header."""
        return {"warnings": [printable(f"{', '.join(lines)}: {text}" if lines else text)
                             for (_, text), lines in self._lines.items()],
                **({"warning_codes": [code for code, _ in self._lines]} if self._lines else {})}


def guessed_float_type(findings: Findings) -> type:
    """Returns a float subclass for placeholder values, such as a loss. Printing and arithmetic work as usual, but a
    comparison or a conversion to an integer adds a warning to `findings`, since it may decide the script's work."""
    def watched(name: str) -> Callable[..., Any]:
        def method(self: float, *other: Any) -> Any:
            result = getattr(float, name)(self, *other)
            if isinstance(result, int):
                findings.guessed("chose a branch" if isinstance(result, bool) else "was read as a count or an index")
            return guess(result) if isinstance(result, float) and name != "__round__" else result
        return method

    names = "lt le gt ge bool int round ceil floor add radd sub rsub mul rmul truediv rtruediv pow abs neg".split()
    members: dict[str, Any] = {f"__{name}__": watched(f"__{name}__") for name in names}
    members["__reduce__"] = lambda self: (float, (float.__float__(self),))
    guess = type("float", (float,), members)
    return guess
