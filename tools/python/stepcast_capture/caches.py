"""Keeps bytecode and downloads in stepcast's cache. The script's own caches are discarded after every capture."""
from __future__ import annotations

import contextlib
import os
import sys
from importlib.machinery import SourceFileLoader

# Defined here to save the time of importing `typing`, since every Python process of a captured command loads this file.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


def keep_bytecode(cache: str) -> None:
    """Stores the bytecode of installed packages in `cache`. Installers such as uv do not precompile packages, so each
    capture would compile them again. This runs before patching.py is imported, to cache its bytecode too."""
    loader: Any = SourceFileLoader
    get_data, set_data, path_stats = loader.get_data, loader.set_data, loader.path_stats
    folders = (os.path.dirname(__file__), os.path.dirname(os.__file__))

    def kept(path: Any) -> str:
        """Returns the path in stepcast's cache for the bytecode file `path`, or "" for the user's own modules and for
        other files."""
        is_kept = isinstance(path, str) and path.endswith(".pyc") and ("-packages/" in path or path.startswith(folders))
        return f"{cache}/bytecode/{os.path.abspath(path)}" if is_kept else ""

    def get_kept_data(self: Any, path: Any) -> Any:
        return get_data(self, kept(path) if kept(path) and os.path.exists(kept(path)) else path)

    def set_kept_data(self: Any, path: Any, *args: Any, **kwargs: Any) -> None:
        set_data(self, kept(path) or path, *args, **kwargs)

    def read_stats(self: Any, path: str) -> Any:
        """Wraps path_stats() to also open the source file. stepcast finds the files that a capture depends on by
        observing which files are opened, and Python does not open a source file whose bytecode is cached."""
        os.close(os.open(path, os.O_RDONLY))
        return path_stats(self, path)

    loader.get_data, loader.set_data, loader.path_stats = get_kept_data, set_kept_data, read_stats


def keep_downloads(cache: str, module: Any) -> None:
    """Patches `module` (huggingface_hub.file_download) to store its downloads in `cache` and reuse them. Files are
    keyed by ETag, which is a hash of their contents."""
    import hashlib
    import inspect
    import shutil

    from stepcast_capture.patching import replace
    download: Any = getattr(module, "_download_to_tmp_and_move", None)
    if download is None or not {"etag", "destination_path"} <= inspect.signature(download).parameters.keys():
        print("capture: downloads of this release of huggingface_hub are not kept", file=sys.stderr)
        return

    def download_once(*args: Any, **kwargs: Any) -> None:
        given = inspect.signature(download).bind(*args, **kwargs).arguments
        file = f"{cache}/downloads/{hashlib.sha256(str(given['etag']).encode()).hexdigest()}"
        destination, unfinished = given["destination_path"], f"{file}.{os.getpid()}"
        if not given["etag"] or given.get("force_download") or os.path.exists(destination):
            download(*args, **kwargs)
        elif os.path.exists(file):
            shutil.copyfile(file, destination)
        else:
            download(*args, **kwargs)
            with contextlib.suppress(OSError):  # A full cache must not end the capture.
                os.makedirs(os.path.dirname(file), exist_ok=True)
                os.replace(shutil.copyfile(destination, unfinished), file)
            with contextlib.suppress(FileNotFoundError):
                os.remove(unfinished)

    replace(module, _download_to_tmp_and_move=download_once)
