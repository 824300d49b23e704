"""tools/gpu_check --quick with the real stepcast on two emulated GPUs, so that its commands and JSON keys are right.

The scenarios keep their plans, but train a very small model. Emulated times mean nothing, so rows of times only have
to be judged. CMake and nvidia-smi are scripts, and the kernel tests, which have their own executable, are left out.
"""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
STEPCAST = os.environ.get("STEPCAST_BINARY", str(ROOT / "build" / "stepcast"))
MODULE = os.environ.get("STEPCAST_EMULATED_MODULE", str(ROOT / "build/tests/emulation/libstepcast_emulated_module.so"))
MODEL = {"name": "micro", "num_layers": 2, "hidden_size": 16, "num_heads": 2, "vocab_size": 64, "max_positions": 8}
A10G = {"STEPCAST_EMULATED_NAME": "NVIDIA A10G", "STEPCAST_EMULATED_SMS": "80", "STEPCAST_EMULATED_GPUS": "2",
        "STEPCAST_EMULATED_MEMORY": str(22587 << 20)}
PARTS = ("live-tiny-dp2", "predict-125m", "live-gpu-125m-recompute", "live-gpu-125m-dp2", "live-gpu-125m-pp2-dp2")


def write_script(file: pathlib.Path, text: str) -> None:
    file.parent.mkdir(exist_ok=True)
    file.write_text(f"#!/bin/sh\n{text}\n")
    file.chmod(0o755)


def make_small_tree(root: pathlib.Path) -> None:
    for name in ("tools", "topologies", "scenarios"):
        shutil.copytree(ROOT / name, root / name, ignore=shutil.ignore_patterns("cli", "manual", "python"))
    for file in (root / "scenarios").glob("live-*.json"):
        scenario = json.loads(file.read_text())
        scenario["model"] = MODEL
        scenario["plan"]["micro_batch_size"] = 1
        scenario["training"].update(global_batch_size=2, seq_len=8)
        file.write_text(json.dumps(scenario))
    write_script(root / "bin" / "nvidia-smi", "echo NVIDIA A10G; echo NVIDIA A10G")
    for script in ("bin/cmake", "tools/install-packages"):
        write_script(root / script, "")
    # Timing repeats every kernel many times, so those commands only validate their launches.
    write_script(root / "build" / "stepcast",
                 'case "$*" in profile*) set -- "$@" --budget 8 ;; esac\n'
                 'case "$*" in profile* | *--compare*) export STEPCAST_EMULATED_DRY=1 ;; esac\n'
                 f'exec "{STEPCAST}" "$@"')
    for name in ("CMakeCache.txt", "libstepcast_cuda.so"):
        (root / "build" / name).touch()


class GpuCheckOnEmulatedGpus(unittest.TestCase):
    def test_every_kind_of_part_runs_and_is_judged(self) -> None:
        root = pathlib.Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, root)
        make_small_tree(root)
        variables = {**os.environ, **A10G, "PATH": f"{root / 'bin'}:{os.environ['PATH']}",
                     "STEPCAST_CUDA_MODULE": MODULE, "STEPCAST_CACHE_MIB": "1"}
        variables.pop("CUDA_VISIBLE_DEVICES", None)
        run = subprocess.run([sys.executable, root / "tools" / "gpu_check", "--quick",
                              *(f"--only={part}" for part in PARTS)], capture_output=True, text=True, env=variables)
        results = root / "build-gpu" / "results-quick"
        report = (results / "report.txt").read_text()
        verdicts = json.loads((results / "verdicts.json").read_text())
        self.assertEqual([verdicts["parts"][part]["state"] for part in PARTS], ["done"] * 4 + ["skipped"], report)
        rows = {row["figure"]: row for row in verdicts["rows"]}
        self.assertEqual(rows["losses of 5 steps: live-tiny-dp2"]["verdict"], "pass", report)
        self.assertGreaterEqual(len(json.loads((results / "live-gpu-125m-dp2.json").read_text())["losses"]), 5)
        if json.loads((results / "for-125m.json").read_text())["complete"]:
            self.assertEqual(rows["profile --for live-gpu-125m-recompute"]["verdict"], "pass", report)
        for figure, part in (("step predicted against measured, 2 GPUs", "live-gpu-125m-dp2"),
                             ("step predicted from that profile against measured", "live-gpu-125m-recompute")):
            # Other tests may take the cores, which the comparison then reports instead of an error.
            if json.loads((results / f"{part}.json").read_text())["comparison"]["measurable"]:
                self.assertIn(rows[f"{figure}: {part}"]["verdict"], ("pass", "miss"), report)
        self.assertGreater(json.loads((results / "predict-125m.json").read_text())["simulated"]["step_time_s"], 0)
        for text in ('exchange: "nccl"', "topology a10g-4 with device A10G", 'machine: "NVIDIA A10G"'):
            self.assertIn(text, report)
        self.assertNotIn(str(root), report)
        self.assertEqual(run.stdout.splitlines()[-1].strip(), str(results / "report.txt"), run.stderr)


if __name__ == "__main__":
    unittest.main()
