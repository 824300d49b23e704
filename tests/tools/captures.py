"""What the tests of `stepcast capture` share. They are skipped without STEPCAST_PYTHON.

STEPCAST_BINARY is the program under test. STEPCAST_UPDATE_GOLDEN=1 rewrites the records in tests/capture/records
instead of checking them.
"""
import gzip
import json
import os
import pathlib
import shutil
import stat
import subprocess
import sys
import tempfile
import unittest
import zlib
from typing import Any

FOLDER = pathlib.Path(__file__).resolve().parents[1] / "capture"
CACHE = pathlib.Path(os.environ["STEPCAST_BINARY"]).parent / "test-cache"
PYTHON = os.environ.get("STEPCAST_PYTHON", "")
RELEASE_OF_RECORDS = "2.10.0"
GPT = "train.py --layers 2 --hidden-size 256 --vocab-size 1024 --seq-len 512 --batch-size 4"
LAYER_WEIGHTS, HEAD_WEIGHTS = 2 * 12 * 256 * 256, 1024 * 256
PARAMETERS = LAYER_WEIGHTS + 2 * HEAD_WEIGHTS + 2 * 4 * 256


def environment(**others: str) -> dict[str, str]:
    return {**os.environ, "PATH": os.pathsep.join([os.path.dirname(PYTHON), os.environ["PATH"]]),
            "OMP_NUM_THREADS": "1", "HF_HUB_OFFLINE": "1", "XDG_CACHE_HOME": str(CACHE), **others}


def stepcast(folder: pathlib.Path, *words: str, input: str = "", **variables: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([os.environ["STEPCAST_BINARY"], *words], cwd=folder, env=environment(**variables),
                          input=input, capture_output=True, text=True)


def release_of(package: str) -> tuple[int, ...]:
    """Returns the major and minor version of a package in the environment of STEPCAST_PYTHON."""
    code = f"import importlib.metadata; print(importlib.metadata.version({package!r}))"
    return tuple(map(int, subprocess.check_output([PYTHON, "-c", code], text=True).split(".")[:2]))


def tree_of(folder: pathlib.Path) -> dict[str, Any]:
    """Returns all that can be changed about the files below `folder`. Any change of a file sets its ctime."""
    tree = {}
    for parent, folders, files in os.walk(folder):
        for path in (pathlib.Path(parent, name) for name in [".", *folders, *files]):
            facts = path.lstat()
            contents = path.read_bytes() if stat.S_ISREG(facts.st_mode) and facts.st_size < 1 << 24 else b""
            tree[str(path)] = facts.st_mode, facts.st_size, facts.st_mtime_ns, facts.st_ctime_ns, zlib.crc32(contents)
    return tree


class Capture:
    """The result of one command, and the lines of its record."""

    def __init__(self, folder: pathlib.Path, command: str, gpus: int, *options: str) -> None:
        """A script runs with Python. With 0 GPUs, the command decides their number."""
        topology = () if "--topology" in options else ("--topology", "dgx-h100")
        python = [PYTHON] if command.split()[0].endswith(".py") else []
        self.done = stepcast(folder, "capture", *topology, *(("--gpus", str(gpus)) if gpus else ()), "-o", "run.json",
                             "--json", *options, "--", *python, *command.split())
        self.record = folder / "run.capture.gz"
        self.text = gzip.decompress(self.record.read_bytes()).decode() if self.record.exists() else ""
        self.lines = [line.split() for line in self.text.splitlines()]

    @property
    def report(self) -> Any:
        assert self.done.returncode == 0, self.done.stderr
        return json.loads(self.done.stdout)

    @property
    def warnings(self) -> list[str]:
        """Omits the warning about an untested release of PyTorch, which is listed only after these tests pass."""
        return [text for text in self.report["warnings"] if "capture is tested with PyTorch" not in text]

    def operators(self) -> list[tuple[str, list[str]]]:
        names = ["", *(line[1] for line in self.lines if line[0] == "text")]
        return [(names[int(line[1])], line[5:]) for line in self.lines if line[0] == "op"]

    def gemm_flops(self, name: str = "aten.mm") -> int:
        shapes = [[word.split(":")[2].split("x") for word in words[:2]] for op, words in self.operators() if op == name]
        return sum(2 * int(m) * int(k) * int(n) for (m, k), (_, n) in shapes)

    def sent(self, kind: str) -> int:
        return sum(int(line[4]) for line in self.lines if line[0] == "collective" and line[2] == kind)

    def peak_bytes(self) -> int:
        """Counts tensors only, without the workspaces of GPU kernels."""
        texts = ["", *(line[1] for line in self.lines if line[0] == "text")]
        alive, peak = {}, 0
        for line in self.lines:
            if line[0] == "alloc":
                alive[line[1]] = 0 if texts[int(line[5])].endswith("_workspace") else int(line[2])
                peak = max(peak, sum(alive.values()))
            elif line[0] == "free":
                del alive[line[1]]
        return peak


class InAFolder(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        shutil.copytree(FOLDER / "scripts", self.folder, dirs_exist_ok=True)
        shutil.copy(FOLDER.parents[1] / "tools/manual/examples/train.py", self.folder)

    def capture(self, command: str, gpus: int = 8, *options: str) -> Capture:
        return Capture(self.folder, command, gpus, *options)

    def keep(self, capture: Capture, name: str) -> None:
        """Checks a record that other tests read, byte for byte. A run that cannot check it reports a skip."""
        file, release = FOLDER / "records" / f"{name}.capture.gz", capture.report["capture"]["torch"]
        with self.subTest(record=name):
            if os.environ.get("STEPCAST_UPDATE_GOLDEN"):
                self.assertEqual(release, RELEASE_OF_RECORDS, f"{file} must be written with this release of PyTorch")
                shutil.copy(capture.record, file)
                self.skipTest(f"{file} was rewritten; check it in a run without STEPCAST_UPDATE_GOLDEN")
            if release != RELEASE_OF_RECORDS:
                self.skipTest(f"{file} is from PyTorch {RELEASE_OF_RECORDS}, and this is {release}")
            self.assertTrue(capture.text == gzip.decompress(file.read_bytes()).decode(), f"{file} is out of date")

    def assert_refused(self, capture: Capture, code: int, *texts: str) -> None:
        self.assertEqual((capture.done.returncode, capture.done.stdout), (code, ""), capture.done.stderr)
        for text in texts:
            self.assertIn(text, capture.done.stderr)


def main(loader: unittest.TestLoader = unittest.defaultTestLoader) -> None:
    if not PYTHON:
        print("SKIPPED: this test needs PyTorch; set STEPCAST_PYTHON=$(tools/install-pytorch)")
        sys.exit(77)
    unittest.main(testLoader=loader)
