"""Reports where the script acts on a value that is not known without real training."""
from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

from stepcast_capture.call_site import source_line
from stepcast_capture.settings import printable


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
    comparison adds a warning to `findings`, since the script may branch on it."""

    def compared(name: str) -> Callable[..., Any]:
        def method(self: float, *other: Any) -> Any:
            findings.guessed("chose a branch")
            return getattr(float, name)(self, *other)
        return method

    def computed(name: str) -> Callable[..., Any]:
        def method(self: float, *other: Any) -> Any:
            result = getattr(float, name)(self, *other)
            return guess(result) if isinstance(result, float) else result
        return method

    members: dict[str, Any] = {f"__{name}__": compared(f"__{name}__") for name in ("lt", "le", "gt", "ge", "bool")}
    for name in ("add", "radd", "sub", "rsub", "mul", "rmul", "truediv", "rtruediv", "abs", "neg"):
        members[f"__{name}__"] = computed(f"__{name}__")
    members["__reduce__"] = lambda self: (float, (float.__float__(self),))
    guess = type("float", (float,), members)
    return guess
