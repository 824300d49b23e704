"""Loads the native stub library that lets autograd accept "cuda" tensors without a GPU, and hides any real GPUs from
the script."""
from __future__ import annotations

import ctypes
import hashlib
import importlib.util
import os
import pathlib
import shutil
import subprocess
import sys

from stepcast_capture import nvml
from stepcast_capture.patching import Call, replaces
from stepcast_capture.settings import UNSUPPORTED, Settings, fail, say

GUARD_SOURCE = pathlib.Path(__file__).with_name("null_guard.cpp")
VISIBLE, SCRIPTS_VISIBLE, NO_GPU = "CUDA_VISIBLE_DEVICES", "STEPCAST_VISIBLE_DEVICES", "-1"


def _roots_of(package: pathlib.Path) -> list[pathlib.Path]:
    """Returns the folders that may hold PyTorch's libraries and headers: the package (pip) and the prefix (conda)."""
    return [package, pathlib.Path(sys.prefix)]


def _is_cuda_build(package: pathlib.Path) -> bool:
    return any((root / "lib" / "libtorch_cuda.so").exists() for root in _roots_of(package))


def hide_gpus(settings: Settings) -> None:
    """Hides real GPUs from other libraries and child processes, however they load the CUDA driver. Sets
    CUDA_VISIBLE_DEVICES=-1 in the C-level environment, while os.environ still shows the script's own value."""
    # If a parent process under capture has already hidden the GPUs, restore the script's own value of
    # CUDA_VISIBLE_DEVICES in os.environ.
    if os.environ.get(VISIBLE) == NO_GPU:
        del os.environ[VISIBLE]
        if SCRIPTS_VISIBLE in os.environ:
            os.environ[VISIBLE] = os.environ[SCRIPTS_VISIBLE]
    if VISIBLE in os.environ:
        os.putenv(SCRIPTS_VISIBLE, os.environ[VISIBLE])
    os.putenv(VISIBLE, NO_GPU)
    nvml.install(settings)  # NVML ignores that variable.

    def under_other_name(call: Call, name: str | bytes) -> None:
        call(name=SCRIPTS_VISIBLE if os.fsdecode(name) == VISIBLE else name)

    for function in ("putenv", "unsetenv"):
        replaces(os, function)(under_other_name)
    # Load the stub CUDA driver now, before the real one can be loaded. PyTorch uses the first library that was loaded
    # under the driver's name.
    spec = importlib.util.find_spec("torch")
    if spec and spec.origin and _is_cuda_build(pathlib.Path(spec.origin).parent):
        ctypes.CDLL(settings.null_driver)


def load(settings: Settings) -> None:
    """Loads the stub CUDA driver (null_driver.cpp) for a CUDA build of PyTorch, or the stub device guard
    (null_guard.cpp) for a CPU build. Must be called before torch/__init__.py runs."""
    package = pathlib.Path(str(sys.modules["torch"].__file__)).parent
    ctypes.CDLL(settings.null_driver if _is_cuda_build(package) else
                _compiled_guard(package, _roots_of(package), settings.cache), ctypes.RTLD_GLOBAL)


def _compiled_guard(package: pathlib.Path, roots: list[pathlib.Path], cache: str) -> str:
    """Compiles the stub device guard (null_guard.cpp) for a CPU build of PyTorch, and returns the library's path. The
    library depends on PyTorch's C++ ABI, so it is compiled and cached once for each PyTorch installation."""
    identity = GUARD_SOURCE.read_bytes() + (package / "version.py").read_bytes() + bytes(package)
    library = pathlib.Path(cache, f"null-guard-{hashlib.sha256(identity).hexdigest()[:16]}.so")
    if library.exists():
        return str(library)
    compiler = os.environ.get("CXX", "").strip() or "c++"
    command = [compiler] if shutil.which(compiler) else compiler.split()  # CXX may be "ccache g++".
    if not shutil.which(command[0]):
        fail("PyTorch's CPU build needs a small library that a C++ compiler builds once; install g++, or use "
             "PyTorch's CUDA build, which needs neither a compiler nor a GPU", UNSUPPORTED)
    say("compiling a small library for this build of PyTorch, once")
    unfinished = library.with_suffix(f".{os.getpid()}")
    places = [flag for root in roots for flag in (f"-I{root}/include", f"-L{root}/lib", f"-Wl,-rpath,{root}/lib")]
    built = subprocess.run([*command, "-std=c++20", "-shared", "-fPIC", str(GUARD_SOURCE), "-o", str(unfinished),
                            *places, "-lc10", "-ltorch_cpu"], capture_output=True, text=True)
    if built.returncode:
        fail(f"{compiler} cannot compile {GUARD_SOURCE}; use PyTorch's CUDA build:\n{built.stderr[-2000:]}",
             UNSUPPORTED)
    unfinished.rename(library)
    return str(library)
