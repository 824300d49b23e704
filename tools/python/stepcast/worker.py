"""A persistent stepcast process that runs one query at a time."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Mapping, Sequence
from typing import Any, TypeVar

from stepcast.answers import Answer, Explanation, Plans, Step
from stepcast.overrides import overridden
from stepcast.program import BUNDLED_PROGRAM

Scenario = str | os.PathLike[str] | Mapping[str, Any]
Kind = TypeVar("Kind", bound=Answer)


class StepcastError(Exception):
    """The command line's error message, with its exit code: 2 usage, 3 bad input, 4 infeasible plan,
    5 I/O, 6 unsupported, 70 internal error. The code is None if the process ended unexpectedly."""

    def __init__(self, message: str, exit_code: int | None = None) -> None:
        super().__init__(message)
        self.exit_code = exit_code


def find_program() -> str:
    named = os.environ.get("STEPCAST_PROGRAM")
    found = shutil.which(named or (str(BUNDLED_PROGRAM) if BUNDLED_PROGRAM.exists() else "stepcast"))
    if found is None:
        raise StepcastError(
            f"$STEPCAST_PROGRAM = {named!r} is not an executable program"
            if named
            else "no stepcast on the PATH: install its package, or set STEPCAST_PROGRAM to build/stepcast"
        )
    return found


def _measured_options(changes: dict[str, Any]) -> list[str]:
    """Takes the files of measured= out of `changes`. A dict or None there overrides the scenario's own field."""
    if changes.get("measured") is None or isinstance(changes["measured"], Mapping):
        return []
    given = changes.pop("measured")
    paths = [given] if isinstance(given, (str, os.PathLike)) else given
    return [word for path in paths for word in ("--measured", os.path.abspath(path))]


class Worker:
    """Reuses one process across queries to save startup time. Thread-safe: queries are serialized.

    with stepcast.Worker() as worker:
        times = [worker.predict(scenario).step_time_s for scenario in many]
    """

    def __init__(self, program: str | None = None) -> None:
        self._turn = threading.Lock()
        self._messages = tempfile.TemporaryFile()
        self._process = subprocess.Popen(
            [program or find_program(), "worker"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._messages,
        )

    def __enter__(self) -> Worker:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def alive(self) -> bool:
        return self._process.poll() is None

    def close(self) -> None:
        """Ends the process. Later queries raise StepcastError."""
        with self._turn:
            for stream in (self._process.stdin, self._process.stdout):
                if stream is not None:
                    # Closing sends a question that a dead process never took, and the stream is closed all the same.
                    with contextlib.suppress(BrokenPipeError):
                        stream.close()
            self._process.wait()
            self._messages.close()

    def ask(self, words: Sequence[str], folder: str | None = None) -> str:
        """Returns the output of `stepcast WORDS`. Paths are relative to `folder` (default: the current one)."""
        question = json.dumps({"arguments": list(words), "folder": os.path.abspath(folder or os.getcwd())})
        with self._turn:
            line = self._exchange(question)
        answer = json.loads(line)
        if answer["exit_code"] != 0:
            raise StepcastError(answer["message"], answer["exit_code"])
        return str(answer["output"])

    def _exchange(self, question: str) -> bytes:
        if self._process.stdin is None or self._process.stdout is None or self._process.stdin.closed:
            raise StepcastError("this worker is closed")
        self._messages.seek(0)
        self._messages.truncate()
        try:
            self._process.stdin.write(question.encode() + b"\n")
            self._process.stdin.flush()
            line = self._process.stdout.readline()
        except BrokenPipeError:
            line = b""
        if not line:
            raise StepcastError(self._last_words())
        return line

    def _last_words(self) -> str:
        status = self._process.wait()
        self._messages.seek(0)
        said = self._messages.read().decode(errors="replace").strip()
        ended = f"signal {-status}" if status < 0 else f"exit code {status}"
        return f"the stepcast process ended with {ended}" + (f": {said[-2000:]}" if said else "")

    def _document(
        self,
        kind: type[Kind],
        command: str,
        scenario: Scenario | None,
        changes: Mapping[str, Any],
        options: Sequence[str],
    ) -> Kind:
        changes = dict(changes)
        given = changes.pop("set", ())
        options = [*options, *_measured_options(changes)]
        text, assignments, folder = self._scenario(scenario, changes)
        assignments += [given] if isinstance(given, str) else given
        words = [command, "--json", *options, *(word for one in assignments for word in ("--set", one)), "--", text]
        return kind(json.loads(self.ask(words, folder), object_hook=Answer))

    def _scenario(self, scenario: Scenario | None, changes: Mapping[str, Any]) -> tuple[str, list[str], str | None]:
        """Returns the argument that names or contains the scenario, values for --set, and the folder of its paths."""
        if scenario is None or isinstance(scenario, Mapping):
            return *overridden(scenario or {}, changes), None
        name = os.fspath(scenario)
        if not changes:
            return name, [], None
        file = name if os.path.isfile(name) else self._shipped_file(name)
        with open(file, encoding="utf-8-sig") as opened:
            return *overridden(json.load(opened), changes), os.path.dirname(os.path.abspath(file))

    def _shipped_file(self, name: str) -> str:
        files = json.loads(self.ask(["list", "--json", "scenarios"]))["files"]
        if f"scenarios/{name}" not in files:
            self.ask(["predict", name])  # refuses it, and says what is near
            raise StepcastError(f"{name}: no scenario of this name, and no file")
        return str(files[f"scenarios/{name}"])

    def predict(
        self,
        scenario: Scenario | None = None,
        *,
        tokens: float | None = None,
        ignore_memory: bool = False,
        **changes: Any,
    ) -> Step:
        options = ["--ignore-memory"] if ignore_memory else []
        if tokens is not None:
            options += ["--tokens", repr(float(tokens))]
        return self._document(Step, "predict", scenario, changes, options)

    def search(
        self,
        scenario: Scenario | None = None,
        *,
        gpus: Sequence[int] = (),
        goal: str = "time",
        free: Sequence[str] = (),
        fix: Sequence[str] = (),
        within: float = 5,
        top: int = 10,
        tokens: float | None = None,
        **changes: Any,
    ) -> Plans:
        options = ["--goal", goal, "--within", repr(float(within)), "--top", str(top)]
        for option, values in (("--gpus", gpus), ("--free", free), ("--fix", fix)):
            if values is not None and (listed := ",".join(str(value) for value in values)):
                options += [option, listed]
        if tokens is not None:
            options += ["--tokens", repr(float(tokens))]
        return self._document(Plans, "search", scenario, changes, options)

    def explain(self, scenario: Scenario | None = None, **changes: Any) -> Explanation:
        return self._document(Explanation, "explain", scenario, changes, [])
