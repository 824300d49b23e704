"""The stepcast program that a wheel bundles, and the `stepcast` command that starts it."""

import os
import signal
import sys
from pathlib import Path

BUNDLED_PROGRAM = Path(__file__).resolve().parent / "bundle" / "bin" / "stepcast"


def main() -> None:
    """Replaces this process with the bundled program."""
    # Restore the default handlers. Python ignores these signals, and they would stay ignored after execv().
    for ignored in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(ignored, signal.SIG_DFL)
    os.execv(BUNDLED_PROGRAM, ["stepcast", *sys.argv[1:]])
