"""Converts an exception in the user's script to an error message. The message starts with the source location in the
user's code, and suggests a fix."""
from __future__ import annotations

import os
import re
import traceback

from stepcast_capture.source_files import shown_file

# Files whose frames are removed from tracebacks: the recorder, the launchers and PyTorch's dispatch internals.
HIDDEN_FILES = re.compile("|".join([
    re.escape(os.path.dirname(__file__)), r"^<frozen ", r"/runpy\.py$", r"/torch/distributed/(run|launch)\.py$",
    r"/torch/distributed/(launcher|elastic)/", r"/accelerate/commands/", r"/deepspeed/launcher/", r"/bin/[\w-]+$",
    r"/torch/(_compile|_ops)\.py$", r"/torch/_dynamo/eval_frame\.py$", r"/torch/utils/_stats\.py$"]))
ADVICE = (
    (r"^(FileNotFound|NotADirectory|LocalEntryNotFound|OfflineModeIsEnabled)",
     "The script needs its tokenizer and a little of its data on this machine"),
    (r"libcuda|NVML|nvidia-smi|pynvml|cuInit|CUDA driver|NVIDIA driver|nvcc|CUDA_HOME",
     "The script asks the GPU's driver or compiler directly, which capture does not have; turn that option off"),
    (r"FakeTensor|fake tensor|meta tensor|Meta\b|data_ptr|__cuda_array_interface__|dlpack",
     "The script needs the data of a GPU tensor, which has none under capture; skip that code, or write a stand-in for "
     "its package and add --with FILE (tools/manual/capture.md)"),
    (r"^(IndexError|ZeroDivisionError|AssertionError|ValueError|KeyError)",
     "If the script runs on a GPU, it may depend on a value that only training knows, which reads as 1 under "
     "capture; skip that check"),
)
OTHER_ADVICE = "Check that the script runs on a GPU; if it does, turn off the option that leads to this line"


def _without_hidden_frames(error: traceback.TracebackException | None) -> None:
    while error:
        error.stack[:] = [frame for frame in error.stack if not HIDDEN_FILES.search(frame.filename)]
        error = error.__cause__ or error.__context__


def advice_for(error: Exception) -> str:
    if isinstance(error, ModuleNotFoundError):
        return (f"If {error.name} is a package of GPU kernels, write a stand-in for it and add --with FILE "
                "(tools/manual/capture.md); otherwise install it")
    text = f"{type(error).__name__}: {error}"
    return next((advice for pattern, advice in ADVICE if re.search(pattern, text)), OTHER_ADVICE)


def message_of(error: Exception, when: str, advice: str) -> str:
    """Returns the message for `error`. `when` is a text such as "rank 0 failed after 2 optimizer steps"."""
    trace = traceback.TracebackException.from_exception(error)
    _without_hidden_frames(trace)
    own = [f"{file}:{frame.lineno}: " for frame in trace.stack
           for file, is_users in [shown_file(frame.filename, frame.name)] if is_users]
    summary = f"{type(error).__name__}: {next(iter(str(error).strip().splitlines()), '')}"[:300].rstrip(":. ")
    return f"{''.join(own[-1:])}{when}: {summary}. {advice}".rstrip() + "\n" + "".join(trace.format()).rstrip()
