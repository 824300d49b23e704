"""Patches packages that write files without calling the C library. Their writes would otherwise bypass stepcast's
preloaded library, which keeps the script from modifying the user's files."""
from __future__ import annotations

import os
import shutil
import threading
from typing import Any

from stepcast_capture.patching import Call, after_import, replaces


def install(folder: str) -> None:
    """Keeps two libraries from bypassing the redirection of the script's writes, if that is active. Hugging Face's Xet
    downloads are disabled. safetensors writes each file to the scratch `folder`, from where it is moved into place."""
    if os.environ.get("STEPCAST_CHANGES"):
        os.environ["HF_HUB_DISABLE_XET"] = "1"
        after_import("safetensors", lambda module: _serialize_in(folder, module))


def _serialize_in(folder: str, module: Any) -> None:
    @replaces(module, "serialize_file")
    def serialize_file(call: Call, filename: Any) -> None:
        written = f"{folder}/{threading.get_native_id()}.safetensors"
        call(filename=written)
        # Replace the old file by renaming instead of overwriting it, because loaded weights may still be memory-mapped
        # from it.
        os.replace(shutil.move(written, f"{os.fspath(filename)}.{os.getpid()}"), filename)
