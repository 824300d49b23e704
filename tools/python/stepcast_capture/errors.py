"""Converts an exception in the user's script to an error message. The message starts with the source location in the
user's code, and suggests a fix."""
from __future__ import annotations

import dis
import os
import re
import sys
import traceback
from typing import Any

from stepcast_capture.source_files import shown_file

# Files whose frames are removed from tracebacks: the recorder, the launchers and PyTorch's dispatch internals.
HIDDEN_FILES = re.compile("|".join([
    re.escape(os.path.dirname(__file__)), r"^<frozen ", r"/runpy\.py$", r"/torch/distributed/(run|launch)\.py$",
    r"/torch/distributed/(launcher|elastic)/", r"/accelerate/commands/", r"/deepspeed/launcher/", r"/bin/[\w-]+$",
    r"/torch/(_compile|_ops)\.py$", r"/torch/_dynamo/eval_frame\.py$", r"/torch/utils/_stats\.py$"]))
# The recorder's files that only start the script, import a module, or pass a call on.
FORWARDING_FILES = ("command.py", "edited_sources.py", "extensions.py", "fast_imports.py", "in_memory.py",
                    "launchers.py", "patching.py", "rank.py", "stand_in.py")
ADVICE = (
    (r"^(FileNotFound|NotADirectory|LocalEntryNotFound|OfflineModeIsEnabled)",
     "The script needs its tokenizer and a little of its data on this machine"),
    (r"^(TorchRuntimeError|BackendCompilerFailed|InductorError)",
     "torch.compile has failed here; keep this code out of the compiled function. If it compiles on a GPU, stepcast is "
     "at fault, so please report this"),
    (r"libcuda|NVML|nvidia-smi|pynvml|cuInit|CUDA driver|NVIDIA driver|nvcc|CUDA_HOME",
     "The script asks the GPU's driver or compiler directly, which capture does not have; turn that option off"),
    (r"FakeTensor|fake tensor|meta tensor|Meta\b|data_ptr|__cuda_array_interface__|dlpack",
     "The script needs the data of a GPU tensor, which has none under capture; skip that code, or write a stand-in for "
     "its package and add --with FILE (tools/manual/capture.md)"),
)
CHECK_ADVICE = ("If the script runs on a GPU, it may depend on a value that only training knows, which reads as 1 "
                "under capture; skip that check")
OTHER_ADVICE = "Check that the script runs on a GPU; if it does, turn off the option that leads to this line"
TRITON_ADVICE = "Install Triton, which needs no GPU: capture records its kernels without running them"
RANK_VARIABLES = ("RANK", "LOCAL_RANK", "WORLD_SIZE", "LOCAL_WORLD_SIZE")
# Maps each (file, line) outside PyTorch that has asked for the number of GPUs to the answer.
_seen_counts: dict[tuple[str, int], int] = {}


def seen_gpus(count: int) -> int:
    """Returns `count`, and notes that the caller's caller has learned it as the number of GPUs."""
    frame = sys._getframe(2)
    if shown_file(frame.f_code.co_filename, frame.f_code.co_name)[0]:
        _seen_counts[frame.f_code.co_filename, frame.f_lineno] = count
    return count


def _advice_on_gpus(error: BaseException) -> str:
    """Returns advice if the number of GPUs may have caused `error`: the script has seen only one, has asked at the line
    that failed, or lacks the variables of a launcher."""
    lines = [(frame.f_code.co_filename, line) for frame, line in traceback.walk_tb(error.__traceback__)]
    if isinstance(error, KeyError) and error.args[:1] and error.args[0] in RANK_VARIABLES:
        return "The script expects a launcher, so start it with torchrun, or add --gpus N"
    count = next((count for line, count in _seen_counts.items() if count == 1 or line in lines), 0)
    return f"The script sees {count} GPU{'s' if count > 1 else ''}; if it needs more, add --gpus N" if count else ""


def _without_hidden_frames(error: traceback.TracebackException | None) -> None:
    while error:
        error.stack[:] = [frame for frame in error.stack if not HIDDEN_FILES.search(frame.filename)]
        error = error.__cause__ or error.__context__


def _inner_error(error: BaseException) -> BaseException:
    """Returns the error that a framework or torch.compile has wrapped in `error`, or `error` itself."""
    chain = [error]
    while isinstance(inner := getattr(error, "inner_exception", error.__cause__), Exception) and inner not in chain:
        chain.append(error := inner)
    return error


def fault_of_recorder(error: BaseException) -> str:
    """Returns the recorder's file and line if its own code has failed, or a library that it has called. Returns "" for
    errors that a GPU would give too: those of the script, of PyTorch, of missing files, and of any raise statement."""
    error = _inner_error(error)
    entries: list[Any] = [error.__traceback__]
    while entries[-1]:
        entries.append(entries[-1].tb_next)
    calls = [(each.tb_frame.f_code, each) for each in entries[:-1] if each.tb_frame.f_code.co_name != "__getattr__"]
    if not calls or isinstance(error, (RuntimeError, OSError, ModuleNotFoundError)) or \
            dis.opname[calls[-1][0].co_code[calls[-1][1].tb_lasti]] == "RAISE_VARARGS":
        return ""
    for code, entry in reversed(calls):
        if (file := code.co_filename.removeprefix(os.path.dirname(__file__) + os.sep)) != code.co_filename:
            return "" if file in FORWARDING_FILES else f"stepcast_capture/{file}:{entry.tb_lineno}"
        if not _is_library(code):
            break
    return ""


def _is_library(code: Any) -> bool:
    """Returns whether a code object belongs to an installed package other than PyTorch."""
    file, is_users = shown_file(code.co_filename, code.co_name)
    return bool(file) and not is_users


def is_caught_by_library(error: BaseException) -> bool:
    return bool(error.__traceback__ and _is_library(error.__traceback__.tb_frame.f_code))


def advice_for(outer: Exception) -> str:
    if place := fault_of_recorder(outer):
        return (f"stepcast's own code has failed, at {place}. Unless the script also fails on a GPU, stepcast is at "
                "fault, so please report this")
    error = _inner_error(outer)
    if isinstance(error, ModuleNotFoundError):
        if (error.name or "").partition(".")[0] == "triton":
            return TRITON_ADVICE
        if error.name == "torch":
            return "PyTorch is not installed for this Python. Activate your training environment, or install torch"
        return (f"If {error.name} is a package of GPU kernels, write a stand-in for it and add --with FILE "
                "(tools/manual/capture.md); otherwise install it")
    texts = [f"{type(each).__name__}: {each}" for each in (outer, error)]
    if advice := next((advice for pattern, advice in ADVICE for text in texts if re.search(pattern, text)), ""):
        return advice
    is_check = isinstance(error, (IndexError, ZeroDivisionError, AssertionError, ValueError, KeyError))
    return ". ".join(filter(None, [_advice_on_gpus(error), CHECK_ADVICE if is_check else OTHER_ADVICE]))


def _summary(error: BaseException) -> str:
    return f"{type(error).__name__}: {next(iter(str(error).strip().splitlines()), '')}"[:300].rstrip(":. ")


def message_of(error: Exception, when: str, advice: str) -> str:
    """Returns the message for `error`. `when` is a text such as "rank 0 failed after 2 optimizer steps"."""
    trace = traceback.TracebackException.from_exception(error)
    if not fault_of_recorder(error):
        _without_hidden_frames(trace)
    own = [f"{file}:{frame.lineno}: " for frame in trace.stack
           for file, is_users in [shown_file(frame.filename, frame.name)]
           if is_users and not HIDDEN_FILES.search(frame.filename)]
    summary, inner = _summary(error), _summary(_inner_error(error))
    summary += "" if inner in summary else f": {inner}"
    return f"{''.join(own[-1:])}{when}: {summary}. {advice}".rstrip() + "\n" + "".join(trace.format()).rstrip()
