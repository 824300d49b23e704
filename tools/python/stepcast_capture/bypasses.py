"""Adapts packages that write files without the C library, and would thus bypass the preloaded library that isolates the
script's writes."""
from __future__ import annotations

import os
import shutil
import threading
from typing import Any

from stepcast_capture.patching import Call, after_import, replaces


def install(folder: str) -> None:
    """If writes are being redirected, disables Hugging Face's Xet downloads, and makes safetensors write each file to
    `folder` first and then move it into place. Writes to `folder` need no redirection."""
    if os.environ.get("STEPCAST_CHANGES"):
        os.environ["HF_HUB_DISABLE_XET"] = "1"
        after_import("safetensors", lambda module: _serialize_in(folder, module))


def _serialize_in(folder: str, module: Any) -> None:
    @replaces(module, "serialize_file")
    def serialize_file(call: Call, filename: Any) -> None:
        written = f"{folder}/{threading.get_native_id()}.safetensors"
        call(filename=written)
        # Loaded weights may be mapped from the old file, so it is replaced and not overwritten.
        os.replace(shutil.move(written, f"{os.fspath(filename)}.{os.getpid()}"), filename)
