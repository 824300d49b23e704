"""The settings that `stepcast capture` passes to the recorder, and the functions that report a capture's outcome."""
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
    folder: str  # a temporary folder that all processes of one capture share
    cache: str  # a folder for downloads and compiled files; the only one whose files outlast the capture
    owner: int  # the process ID of stepcast
    gpus: int
    gpus_are_stated: bool  # whether the user gave the GPU count; otherwise a launcher may change `gpus`
    gpus_per_node: int
    gpu_name: str
    generation: str
    compute_capability: int  # the GPU's compute capability; 90 means sm_90
    memory_bytes: int
    num_sms: int
    null_driver: str  # the library that stands in for the CUDA runtime
    # The stand-ins to use even if the packages that they replace are not installed, by name or path. A stand-in
    # replaces a package whose GPU kernels cannot run on fake tensors.
    stand_ins: list[str]
    max_steps: int
    force: bool
    measured_steps: int  # If positive, the script really trains, and this many steps are timed.
    record: str = ""  # the path of the script's capture record; used only if `measured_steps` is positive
    # True if the device file specifies a compute capability other than the default of its GPU generation. The
    # capability is then written to the header of the capture record.
    has_own_capability: bool = False
    reads_hub: bool = False  # whether the network is closed except for downloads from the Hugging Face Hub
    port: int = 29500
    standard_input: str = ""  # for `python -`, the file in which the program from stdin has been saved
    main_folder: str = ""  # the `folder` of rank 0, in a process that has another one
    rank: int = -1  # this process's rank, or -1 in the parent process that starts the ranks

    @property
    def on_cpus(self) -> bool:
        return self.generation == "cpu"

    @property
    def threads_per_sm(self) -> int:
        """Returns the largest number of threads that can be resident on one SM of the GPU."""
        return {75: 1024, 86: 1536, 89: 1536, 120: 1536, 121: 1536}.get(self.compute_capability, 2048)

    @staticmethod
    def from_environment() -> Settings:
        return Settings(**json.loads(os.environ[VARIABLE]))

    def variables(self) -> dict[str, str]:
        """Returns the environment variables that pass these settings to another process."""
        return {VARIABLE: json.dumps(dataclasses.asdict(self))}

    def file(self, name: str) -> pathlib.Path:
        return pathlib.Path(self.folder, name)


def printable(text: str) -> str:
    """Replaces unprintable characters with spaces, so that `text` fits on one line of a record. File names, for
    example, may contain any byte."""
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
    """Blocks until stepcast terminates all processes of the capture. Exiting instead would let a shell script that
    launched this process run its next command."""
    sys.stdout.flush()
    sys.stderr.flush()
    settings = Settings.from_environment()
    while os.path.isdir(settings.folder) and os.path.isdir(f"/proc/{settings.owner}"):
        time.sleep(0.2)
    os._exit(1)


def conclude(**outcome: Any) -> NoReturn:
    """Sends the capture's outcome to stepcast (tools/cli/capture/recorder.cpp), and blocks until the process is
    stopped. No exception is raised, so the script cannot intercept this."""
    sys.stdout.flush()
    sys.stderr.flush()
    with open(Settings.from_environment().file("outcome"), "w") as pipe:
        fcntl.flock(pipe, fcntl.LOCK_EX)  # Lock the pipe, since several ranks may report a failure at once.
        print(json.dumps(outcome), file=pipe, flush=True)
        wait_for_the_end()


def fail(message: str, exit_code: int = BAD_INPUT, problem: str = "") -> NoReturn:
    """Ends the capture with an error. `problem` is a code by which stepcast can tell the cause."""
    conclude(code=exit_code, problem=problem, message=message.encode(errors="replace").decode())
