"""Loads the native library without which autograd refuses "cuda" tensors on a machine that has no GPU."""
from __future__ import annotations

import ctypes
import hashlib
import os
import pathlib
import shutil
import subprocess
import sys

from stepcast_capture.settings import UNSUPPORTED, Settings, fail, say

GUARD_SOURCE = pathlib.Path(__file__).with_name("null_guard.cpp")


def load(settings: Settings) -> None:
    """Must precede the import of PyTorch."""
    package = pathlib.Path(str(sys.modules["torch"].__file__)).parent
    # conda keeps PyTorch's libraries and headers in the prefix, and pip in the package.
    roots = [package, pathlib.Path(sys.prefix)]
    is_cuda_build = any((root / "lib" / "libtorch_cuda.so").exists() for root in roots)
    ctypes.CDLL(settings.null_driver if is_cuda_build else _compiled_guard(package, roots, settings.cache),
                ctypes.RTLD_GLOBAL)


def _compiled_guard(package: pathlib.Path, roots: list[pathlib.Path], cache: str) -> str:
    """Returns the guard for a CPU build. It depends on PyTorch's C++ interface, so it is compiled once for each."""
    identity = GUARD_SOURCE.read_bytes() + (package / "version.py").read_bytes() + bytes(package)
    library = pathlib.Path(cache, f"null-guard-{hashlib.sha256(identity).hexdigest()[:16]}.so")
    if library.exists():
        return str(library)
    compiler = shutil.which(os.environ.get("CXX", "c++"))
    if compiler is None:
        fail("PyTorch's CPU build needs a small library that a C++ compiler builds once; install g++, or use "
             "PyTorch's CUDA build, which needs neither a compiler nor a GPU", UNSUPPORTED)
    say("compiling a small library for this build of PyTorch, once")
    unfinished = library.with_suffix(f".{os.getpid()}")
    places = [flag for root in roots for flag in (f"-I{root}/include", f"-L{root}/lib", f"-Wl,-rpath,{root}/lib")]
    built = subprocess.run([compiler, "-std=c++20", "-shared", "-fPIC", str(GUARD_SOURCE), "-o", str(unfinished),
                            *places, "-lc10", "-ltorch_cpu"], capture_output=True, text=True)
    if built.returncode:
        fail(f"{compiler} cannot compile {GUARD_SOURCE}; use PyTorch's CUDA build:\n{built.stderr[-2000:]}",
             UNSUPPORTED)
    unfinished.rename(library)
    return str(library)
