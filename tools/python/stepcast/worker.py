"""A persistent stepcast process that runs one query at a time."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import warnings
from collections.abc import Mapping, Sequence
from typing import Any, cast

from stepcast.answers import Answer, Collective, Explanation, Plans, Step, Tuning, result_of
from stepcast.flags import flag_of, request_of, scenario_keys, to_json
from stepcast.program import BUNDLED_PROGRAM

Scenario = str | os.PathLike[str] | Mapping[str, Any]
Paths = str | os.PathLike[str] | Sequence[str | os.PathLike[str]]
Varied = Mapping[str, Any] | str | Sequence[str]


class StepcastError(Exception):
    """An error reported by the stepcast program.

    `exit_code` is 2 for a usage error, 3 for bad input, 4 for an infeasible plan, 5 for an I/O error, 6 for an
    unsupported feature, 70 for an internal error, or None if the process ended unexpectedly. If no cluster meets the
    limits of a search, `answer` holds the search result with the closest candidates. `problems` lists the `code`,
    `path` and `fields` of each error, which do not depend on the message's wording."""

    def __init__(self, message: str, exit_code: int | None = None, answer: Answer | None = None,
                 problems: Sequence[Answer] = ()) -> None:
        super().__init__(message)
        self.exit_code = exit_code
        self.answer = answer
        self.problems = list(problems)


class StepcastWarning(UserWarning):
    """A warning that a result may be unreliable, with the text that the CLI prints. It is also in the result's
    `warnings`. `code` and `fields` are stable across releases."""

    code = ""
    fields: Mapping[str, str] = {}


def _issue_warnings(answer: Answer) -> None:
    level, frame = 1, sys._getframe()
    while frame.f_back is not None and frame.f_globals.get("__package__") == __package__:
        level, frame = level + 1, frame.f_back
    for note in {note.text: note for note in answer.coded_notes if note.text in answer.warnings}.values():
        warning = StepcastWarning(note.text)
        warning.code, warning.fields = note.code, note.fields
        warnings.warn(warning, stacklevel=level)


def _error_of(response: Answer) -> StepcastError:
    return StepcastError(response.message, response.exit_code, problems=response.get("problems", ()))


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


class Worker:
    """Reuses one process across queries to save startup time. Thread-safe: queries are serialized.

    with stepcast.Worker() as worker:
        times = [worker.predict(scenario).expected_step_time_s for scenario in many]
    """

    def __init__(self, program: str | None = None) -> None:
        self.environment = dict(os.environ)  # a snapshot of the environment that the worker process inherits
        self._turn = threading.Lock()
        self._known_flags: dict[str, dict[str, str]] = {}
        self._program = os.path.abspath(shutil.which(program) or program if program else find_program())
        self._start()

    def _start(self) -> None:
        self._messages = tempfile.TemporaryFile(buffering=0)
        self._process = subprocess.Popen(
            [self._program, "worker"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._messages,
            env=self.environment,
        )
        self._owner = os.getpid()
        self._awaits_response = False

    def _stop(self) -> None:
        for stream in (self._process.stdin, self._process.stdout):
            if stream is not None:
                # close() flushes any unsent query, which fails if the process has died. The stream is still closed.
                with contextlib.suppress(BrokenPipeError):
                    stream.close()
        self._process.terminate()  # A forked child may hold its input open.
        self._process.wait()
        self._messages.close()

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
            self._stop()

    def ask(self, words: Sequence[str], folder: str | None = None) -> str:
        """Runs stepcast with the arguments `words`, and returns its output. Relative paths are resolved against
        `folder` (default: the working directory). Raises StepcastError on failure."""
        response = self._response({"arguments": list(words)}, folder)
        if response.exit_code != 0:
            raise _error_of(response)
        return str(response.output)

    def _response(self, request: Mapping[str, Any], folder: str | None) -> Answer:
        question = to_json({**request, "folder": os.path.abspath(folder or os.getcwd())})
        with self._turn:
            return cast(Answer, json.loads(self._exchange(question), object_hook=Answer))

    def _standard_error(self) -> str:
        self._messages.seek(0)
        return self._messages.read().decode(errors="replace").strip()

    def _exchange(self, question: str) -> bytes:
        if self._process.stdin is None or self._process.stdout is None or self._process.stdin.closed:
            raise StepcastError("this worker is closed")
        # After an interrupted query or a fork, the pipe may hold the response to another question. Ctrl-C in a
        # terminal also ends an idle process.
        if self._awaits_response or self._owner != os.getpid() or self._process.poll() == -signal.SIGINT:
            self._stop()
            self._start()
        self._messages.seek(0)
        self._messages.truncate()
        self._awaits_response = True
        try:
            self._process.stdin.write(question.encode() + b"\n")
            self._process.stdin.flush()
            line = self._process.stdout.readline()
        except BrokenPipeError:
            line = b""
        except BaseException:
            self._process.terminate()
            raise
        self._awaits_response = False
        if not line.endswith(b"\n"):
            raise StepcastError(self._last_words())
        return line

    def _last_words(self) -> str:
        status = self._process.wait()
        said = self._standard_error()
        ended = f"signal {-status}" if status < 0 else f"exit code {status}"
        return f"the stepcast process ended with {ended}" + (f": {said[-2000:]}" if said else "")

    def _flags(self, command: str) -> dict[str, str]:
        if command not in self._known_flags:
            options = re.findall(r"^  (-\S+) ?([A-Z.]*)", self.ask([command, "--help-all"]), re.M)
            self._known_flags[command] = {name: kind for names, kind in options for name in names.split(",")
                                          if name != "--json"}
        return self._known_flags[command]

    def _run(self, request: Mapping[str, Any]) -> Answer:
        response = self._response({**request, "display": True}, None)
        if response.message or not response.get("answer", response.output):
            raise _error_of(response)
        if "answer" in response:
            sys.stdout.write(response.output)
        answer = result_of(json.loads(response.get("answer", response.output), object_hook=Answer),
                           response.get("text", ""), response.get("html", ""))
        answer.assumed = response.get("assumed", "").rstrip()
        answer.assumed_notes = [note for note in response.get("notes", ()) if note.kind == "assumption"]
        _issue_warnings(answer)
        if response.exit_code != 0:
            failures = [note.text for note in response.get("notes", ()) if note.code == "failed_verdict"]
            raise StepcastError("\n".join(failures) or repr(answer), response.exit_code, answer)
        return answer

    def _query(self, command: str, scenario: Scenario | None, changes: Mapping[str, Any], **options: Any) -> Answer:
        flags = self._flags(command)
        if scenario is None:
            changes = {key: value for key, value in changes.items() if value is not None}
        # Only the program can tell whether the keys are a complete scenario. If they are not, the defaults apply.
        if scenario is None and (keys := scenario_keys(changes, flags)):
            try:
                return self._query(command, keys, {key: changes[key] for key in changes if key not in keys}, **options)
            except StepcastError as error:
                if all(problem.code != "missing" for problem in error.problems):
                    raise
        keywords = {**options, **changes}
        try:
            return self._run(request_of(command, scenario, keywords, flags))
        except StepcastError as error:
            # A keyword that is no key of a scenario may be a flag that --help-all omits, such as --mtbf.
            unknown = {problem.get("path", "") for problem in error.problems if problem.code == "unknown_key"}
            others = {flag_of(prefix + key): "VALUE" for key in unknown & set(changes) for prefix in ("", "no_")}
            if not others:
                raise
            try:
                return self._run(request_of(command, scenario, keywords, {**others, **flags}))
            except StepcastError as second:
                is_no_flag = any(problem.code == "unknown_option" for problem in second.problems)
                raise (error if is_no_flag else second) from None

    def predict(
        self,
        scenario: Scenario | None = None,
        *,
        tokens: float | str | None = None,
        ignore_memory: bool = False,
        **changes: Any,
    ) -> Step:
        return cast(Step, self._query("predict", scenario, changes, tokens=tokens, ignore_memory=ignore_memory))

    def search(
        self,
        scenario: Scenario | None = None,
        *,
        gpus: int | str | Sequence[int | str] = (),
        goal: str | None = None,
        free: Sequence[str] = (),
        fix: Sequence[str] = (),
        within: float | None = None,
        top: int | None = None,
        tokens: float | str | None = None,
        deadline: str | None = None,
        budget: float | str | None = None,
        confidence: float | None = None,
        topologies: Paths = (),
        offers: Paths = (),
        **changes: Any,
    ) -> Plans:
        options = dict(gpus=gpus, goal=goal, free=free, fix=fix, within=within, top=top, tokens=tokens)
        buying = dict(deadline=deadline, budget=budget, confidence=confidence, topologies=topologies, offers=offers)
        return cast(Plans, self._query("search", scenario, changes, **options, **buying))

    def tune(self, scenario: Scenario | None = None, *, vary: Varied, **changes: Any) -> Tuning:
        return cast(Tuning, self._query("tune", scenario, changes, vary=vary))

    def explain(self, scenario: Scenario | None = None, **changes: Any) -> Explanation:
        return cast(Explanation, self._query("explain", scenario, changes))

    def collective(self, topology: str | os.PathLike[str], **options: Any) -> Collective:
        request = request_of("collective", topology, options, self._flags("collective"))
        if "fields" in request:
            raise StepcastError(f"collective has no option {', '.join(request['fields'])}", 2)
        return cast(Collective, self._run(request))

    def models(self) -> list[str]:
        listed = json.loads(self.ask(["list", "models", "--json"]))
        return [name for name in listed["models"] if not listed["entries"][f"models/{name}"]["hidden"]]
