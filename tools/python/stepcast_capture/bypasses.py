"""Adapts the packages that write without the C library, which the preloaded library cannot redirect."""
from __future__ import annotations

import os
import shutil
import threading
from typing import Any

from stepcast_capture.patching import after_import, replace


def install(folder: str) -> None:
    """`folder` is written for real, so it needs no redirection."""
    if os.environ.get("STEPCAST_CHANGES"):
        os.environ["HF_HUB_DISABLE_XET"] = "1"
        after_import("safetensors", lambda module: _serialize_in(folder, module))


def _serialize_in(folder: str, module: Any) -> None:
    serialize = module.serialize_file

    def serialize_file(tensor_dict: Any, filename: Any, *args: Any, **kwargs: Any) -> None:
        written = f"{folder}/{threading.get_native_id()}.safetensors"
        serialize(tensor_dict, written, *args, **kwargs)
        # Loaded weights may be mapped from the old file, so it is replaced and not overwritten.
        os.replace(shutil.move(written, f"{os.fspath(filename)}.{os.getpid()}"), filename)

    replace(module, serialize_file=serialize_file)
