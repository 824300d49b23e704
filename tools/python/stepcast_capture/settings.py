"""What `stepcast capture` asks of the recorder, and how a capture ends."""
from __future__ import annotations

import dataclasses
import fcntl
import json
import os
import pathlib
import sys
import time
from typing import Any, NoReturn

# These are exit codes of stepcast.
USAGE, BAD_INPUT, CANNOT_WRITE, UNSUPPORTED = 2, 3, 5, 6
SECONDS_BETWEEN_REPORTS = 10
VARIABLE = "STEPCAST_SETTINGS"


@dataclasses.dataclass
class Settings:
    command: str  # the user's command line as the record shows it, without secrets
    folder: str  # shared by the processes of one capture
    cache: str  # the only folder whose files outlast the capture
    owner: int  # the process ID of stepcast
    gpus: int
    gpus_are_stated: bool  # whether the user gave the GPU count; otherwise a launcher may change `gpus`
    gpus_per_node: int
    gpu_name: str
    generation: str
    compute_capability: int  # 90 is sm_90
    memory_bytes: int
    num_sms: int
    null_driver: str  # the library that stands in for the CUDA runtime
    stand_ins: list[str]  # the names or files of the stand-ins to use even if their package is not installed
    max_steps: int
    force: bool
    measured_steps: int  # If positive, the script really trains, and this many steps are timed.
    record: str = ""  # with `measured_steps`: the path of the script's record
    has_own_capability: bool = False  # The device file overrides the default, so the record must state the value.
    port: int = 29500
    standard_input: str = ""  # the file with the program of `python -`, once that has been read
    rank: int = -1  # -1 is the process that starts the ranks.

    @property
    def on_cpus(self) -> bool:
        return self.generation == "cpu"

    @staticmethod
    def from_environment() -> Settings:
        return Settings(**json.loads(os.environ[VARIABLE]))

    def variables(self) -> dict[str, str]:
        """Returns the environment variables that pass these settings to another process."""
        return {VARIABLE: json.dumps(dataclasses.asdict(self))}

    def file(self, name: str) -> pathlib.Path:
        return pathlib.Path(self.folder, name)


def printable(text: str) -> str:
    """Returns `text` for one line of a record. A file's name may have any byte."""
    return "".join(letter if letter.isprintable() else " " for letter in text)


def say(message: str) -> None:
    print(f"capture: {message}", file=sys.__stderr__, flush=True)


def write_at_once(file: pathlib.Path, data: bytes) -> None:
    unfinished = file.with_name(f"{file.name}.{os.getpid()}")
    try:
        unfinished.write_bytes(data)
        unfinished.replace(file)
    except OSError as error:
        fail(f"{file}: cannot write: {error.strerror}", CANNOT_WRITE)


def wait_for_the_end() -> NoReturn:
    """Blocks until stepcast ends all processes. If this process exited, a calling shell script would continue."""
    sys.stdout.flush()
    sys.stderr.flush()
    settings = Settings.from_environment()
    while os.path.isdir(settings.folder) and os.path.isdir(f"/proc/{settings.owner}"):
        time.sleep(0.2)
    os._exit(1)


def conclude(**outcome: Any) -> NoReturn:
    """Tells stepcast how the capture has ended (tools/cli/capture/recorder.cpp). The script cannot catch this."""
    sys.stdout.flush()
    sys.stderr.flush()
    with open(Settings.from_environment().file("outcome"), "w") as pipe:
        fcntl.flock(pipe, fcntl.LOCK_EX)  # Several ranks may fail at once.
        print(json.dumps(outcome), file=pipe, flush=True)
        wait_for_the_end()


def fail(message: str, exit_code: int = BAD_INPUT) -> NoReturn:
    conclude(code=exit_code, message=message.encode(errors="replace").decode())
