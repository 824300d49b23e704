"""Starts `stepcast serve` for the tests of its server and of its page."""
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import time
import unittest
from typing import Callable

BINARY = os.path.abspath(os.environ["STEPCAST_BINARY"])
RECORDS = pathlib.Path(__file__).resolve().parents[1] / "capture/records"
SMALL = {"model": "gpt2-small", "topology": "dgx-h100", "gpus": "2", "tokens": "1e10"}
# This search lasts several seconds, so that a test can see its progress and cancel it.
LARGE = {"model": "deepseek-v3", "topology": "dgx-h100", "gpus": "3072", "tokens": "1e12"}
CONFIG = {"model_type": "llama", "hidden_size": 512, "intermediate_size": 2048, "num_hidden_layers": 4,
          "num_attention_heads": 8, "vocab_size": 32000, "max_position_embeddings": 2048, "torch_dtype": "bfloat16"}


def eventually(condition: Callable[[], object]) -> None:
    end = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < end, "the condition stayed false"
        time.sleep(0.02)


class ServerCase(unittest.TestCase):
    """Runs the server in an empty folder, which is also its TMPDIR."""

    def serve(self, *arguments: str) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.server = self.enterContext(subprocess.Popen(
            [BINARY, "serve", *arguments], stdout=subprocess.PIPE, text=True, cwd=self.folder,
            env={**os.environ, "TMPDIR": str(self.folder), "XDG_CACHE_HOME": str(self.folder / "cache")}))
        self.addCleanup(self.server.send_signal, signal.SIGINT)
        assert self.server.stdout
        found = re.search(r"(http://127.0.0.1:(\d+))/#key=(\w{32})", self.server.stdout.readline())
        assert found
        self.address, self.origin, self.port, self.key = found[0], found[1], int(found[2]), found[3]

    def children(self) -> list[pathlib.Path]:
        """Returns the /proc folders of the server's child processes."""
        found = []
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if f"PPid:\t{self.server.pid}\n" in (process / "status").read_text():
                    found.append(process)
        return found

    def shell(self, commands: str) -> str:
        """Runs command lines as a user would, and returns the output of the last one."""
        path = os.path.dirname(BINARY) + os.pathsep + os.environ["PATH"]
        return [subprocess.run(line, shell=True, cwd=self.folder, env={**os.environ, "PATH": path}, text=True,
                               capture_output=True, check=True).stdout for line in commands.splitlines()][-1]
