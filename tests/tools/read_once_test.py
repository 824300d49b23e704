"""A process opens each file once, and a long-lived one still sees every change."""
import collections
import ctypes
import json
import os
import pathlib
import shutil
import struct
import subprocess
import tempfile
import time
import unittest
from typing import Any

PROGRAM = os.environ["STEPCAST_BINARY"]
ROOT = pathlib.Path(__file__).resolve().parents[2]
MODEL = json.loads((ROOT / "models/smollm2-135m.json").read_text())
JOB = ["--topology", "h100", "--gpus", "1", "--seq-len", "128", "--global-batch-size", "1"]
IN_CLOSE_NOWRITE, IN_OPEN = 0x10, 0x20


def settle(file: pathlib.Path) -> None:
    """Waits until the last change of `file` is older than the resolution of its time stamps."""
    time.sleep(0.05 if file.stat().st_ctime_ns % 10**9 else 2.1)


class ReadOnce(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)
        self.model = self.folder / "model.json"
        self.write_model(self.model, layers=2)

    def write_model(self, file: pathlib.Path, layers: int) -> None:
        file.write_text(json.dumps({**MODEL, "num_layers": layers}))

    def watch(self) -> None:
        libc = ctypes.CDLL(None)
        self.events = libc.inotify_init1(os.O_NONBLOCK)
        self.assertGreaterEqual(self.events, 0)
        self.addCleanup(os.close, self.events)
        # inotify merges equal events that follow each other, so watch for the closing too.
        self.watched = {libc.inotify_add_watch(self.events, os.fsencode(folder), IN_OPEN | IN_CLOSE_NOWRITE): folder
                        for folder, _, _ in list(os.walk(self.folder))}

    def opened(self) -> collections.Counter[str]:
        """Returns how often each file of the folder has been opened since the last call."""
        counts: collections.Counter[str] = collections.Counter()
        data = os.read(self.events, 1 << 22)
        while data:
            watch, mask, _, size = struct.unpack_from("iIII", data)
            name, data = data[16:16 + size].rstrip(b"\0").decode(), data[16 + size:]
            if mask == IN_OPEN:
                counts[os.path.relpath(os.path.join(self.watched[watch], name), self.folder)] += 1
        return counts

    def start_worker(self) -> None:
        self.worker = subprocess.Popen([PROGRAM, "worker"], cwd=self.folder, text=True, stdin=subprocess.PIPE,
                                       stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        self.addCleanup(self.worker.communicate)

    def predict(self, *words: str, model: str = "model.json") -> Any:
        assert self.worker.stdin and self.worker.stdout
        print(json.dumps({"arguments": ["predict", "--model", model, *JOB, *words]}), file=self.worker.stdin,
              flush=True)
        return json.loads(self.worker.stdout.readline())

    def test_a_purchase_opens_each_file_once(self) -> None:
        for kind in "topologies", "scenarios":
            shutil.copytree(ROOT / kind, self.folder / kind)
        lengths = self.folder / "lengths.txt"
        lengths.write_text("100\n900\n")
        settle(lengths)
        self.watch()
        # With one CPU, the search starts no further processes.
        subprocess.run([PROGRAM, "search", "--model", "model.json", "--lengths", "lengths.txt", "--tokens", "1B",
                        "--deadline", "12h", "--topologies", "h100,a100,b200"], cwd=self.folder, check=True,
                       capture_output=True, env={**os.environ, "STEPCAST_HOME": str(self.folder)},
                       preexec_fn=lambda: os.sched_setaffinity(0, [min(os.sched_getaffinity(0))]))
        opened = self.opened()
        self.assertLessEqual({"model.json", "lengths.txt", "topologies/dgx-h100.json"}, set(opened))
        self.assertEqual({file: count for file, count in opened.items() if count > 1}, {})

    def test_a_worker_opens_an_unchanged_file_once_under_any_path(self) -> None:
        settle(self.model)
        self.watch()
        self.start_worker()
        for model in "model.json", "model.json", str(self.model):
            self.assertEqual(self.predict(model=model)["exit_code"], 0)
        self.assertEqual(self.opened(), {"model.json": 1})
        self.assertIn("would overwrite", self.predict("--report", "model.json")["message"])

    def test_a_worker_sees_every_change(self) -> None:
        self.start_worker()

        def parameters(model: str = "model.json") -> int:
            return int(json.loads(self.predict("--json", model=model)["output"])["parameters"])

        answers = {}
        for layers in 2, 3:
            self.write_model(self.folder / f"{layers}.json", layers)
            answers[layers] = parameters(f"{layers}.json")
        self.assertNotEqual(answers[2], answers[3])
        stamp = self.model.stat().st_mtime_ns
        for turn, layers in enumerate([3, 2] * 5):  # the same inode, size and modification time
            self.write_model(self.model, layers)
            os.utime(self.model, ns=(stamp, stamp))
            if turn % 3 == 0:
                settle(self.model)
            self.assertEqual(parameters(), answers[layers])
        (self.folder / "3.json").replace(self.model)
        settle(self.model)
        self.assertEqual(parameters(), answers[3])
        self.model.unlink()
        self.assertIn("cannot open", self.predict()["message"])


if __name__ == "__main__":
    unittest.main()
