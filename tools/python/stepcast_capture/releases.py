"""Checks that the PyTorch release is supported. Capture relies on private APIs, which change between releases."""
from __future__ import annotations

from stepcast_capture.settings import UNSUPPORTED, fail

TESTED_RELEASES = ((2, 10), (2, 13), (2, 14))


def warning_about(version: str) -> str:
    """Returns a warning if the PyTorch `version` is untested, and otherwise "". Aborts the capture if the version is
    too old."""
    release = tuple(map(int, version.split(".")[:2]))
    tested = [f"{major}.{minor}" for major, minor in TESTED_RELEASES]
    if release < TESTED_RELEASES[0]:
        fail(f"PyTorch {version} is too old; capture in an environment with {' or '.join(tested)}, which needs no GPU",
             UNSUPPORTED)
    if release in TESTED_RELEASES:
        return ""
    return f"capture is tested with PyTorch {', '.join(tested)}, but this is {version}, so the record may be wrong"
