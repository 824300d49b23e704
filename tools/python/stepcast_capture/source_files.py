"""Distinguishes the user's files from those of libraries. It does not import PyTorch, so it also works for errors that
precede that import."""
from __future__ import annotations

import functools
import os
import re
import sys
import sysconfig

from stepcast_capture.command import INLINE_FILE

PYTHON_FOLDER = sysconfig.get_path("stdlib")
GENERATED_FILE = re.compile(r"c[a-z2-7]{51}\.py")  # Inductor names its files by a hash, in any cache folder.


@functools.cache
def shown_file(file: str, function: str) -> tuple[str, bool]:
    """Returns (display path, whether it is the user's code) for a stack frame's file. The path is "" for frames that
    are hidden: those of PyTorch, the recorder, the standard library and generated code."""
    if file == INLINE_FILE:
        return file, True
    frameworks = (__file__, getattr(sys.modules.get("torch"), "__file__", __file__))
    if file.startswith(("<", *(os.path.dirname(each) + os.sep for each in frameworks))) or "torchinductor" in file or \
            function == "call" and GENERATED_FILE.fullmatch(os.path.basename(file)):
        return "", False
    if {"site-packages", "dist-packages"} & set(file.split(os.sep)):
        return file.rpartition("-packages" + os.sep)[2], False
    if file.startswith(PYTHON_FOLDER):
        return "", False
    relative = os.path.relpath(file)
    return (os.path.join(*file.split(os.sep)[-2:]) if relative.startswith("..") else relative), True
