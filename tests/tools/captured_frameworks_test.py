"""Tests that an imported configuration agrees with a capture of the framework's real code.

tests/frameworks/captured/README.md describes the cases. No framework is needed. STEPCAST_BINARY is the program.
"""
import concurrent.futures
import json
import os
import pathlib
import subprocess
import tempfile
import unittest
from typing import Any

STEPCAST = os.path.abspath(os.environ["STEPCAST_BINARY"])
CAPTURED = pathlib.Path(__file__).resolve().parents[1] / "frameworks" / "captured"
TOLERANCE = 0.05
Case = dict[str, Any]


def stepcast(folder: pathlib.Path, *words: str) -> str:
    run = subprocess.run([STEPCAST, *words], capture_output=True, text=True, cwd=folder)
    if run.returncode != 0:
        raise AssertionError(f"stepcast {' '.join(words)} failed with {run.returncode}:\n{run.stderr}")
    return run.stdout


def described(folder: pathlib.Path, case: Case) -> dict[str, Any]:
    """Imports the case, and returns its figures under the keys of cases.json."""
    with tempfile.TemporaryDirectory() as scratch:
        scenario = os.path.join(scratch, "run.json")
        stepcast(folder, "import", case.get("format", "auto"), case["file"], *case["arguments"], "-o", scenario)
        result = json.loads(stepcast(folder, "predict", scenario, "--json", "--ignore-memory"))
        # `compare` counts the FLOPs of a rank's kernels in the same way for a capture and for a description.
        other = os.path.join(scratch, "same.json")
        pathlib.Path(other).write_text(pathlib.Path(scenario).read_text())
        work = json.loads(stepcast(folder, "compare", scenario, other, "--json"))
    return {"parameters": result["parameters"], "trained_parameters": result["trainable_parameters"],
            "samples_per_step": result["global_batch_size"], "peak_bytes": result["peak_memory_bytes"],
            "flops": work["flops"][0]["a"]}


class CapturedFrameworks(unittest.TestCase):
    def check(self, case: Case, figures: dict[str, Any]) -> None:
        for key in ("parameters", "trained_parameters", "samples_per_step"):
            if key in case:
                self.assertEqual(figures[key], case[key], key)
        if "peak_correction_bytes" in case:
            self.assertIn("known_difference", case, "a correction needs its cause")
            case = {**case, "peak_bytes": case["peak_bytes"] + case["peak_correction_bytes"]}
        for key, tolerance in (("peak_bytes", "tolerance"), ("flops", "flops_tolerance")):
            limit = case.get(tolerance, TOLERANCE)
            if limit > TOLERANCE:
                self.assertIn("known_difference", case, f"a {tolerance} above {TOLERANCE} needs its cause")
            error = figures[key] / case[key] - 1
            self.assertLessEqual(abs(error), limit, f"{key} differs from the capture by {error:+.1%}")

    def test_each_import_agrees_with_its_capture(self) -> None:
        cases = [(path.parent, case) for path in sorted(CAPTURED.glob("*/cases.json"))
                 for case in json.loads(path.read_text())["cases"]]
        self.assertTrue(cases)
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            results = [pool.submit(described, folder, case) for folder, case in cases]
            for (folder, case), result in zip(cases, results):
                with self.subTest(framework=folder.name, case=case["name"]):
                    self.check(case, result.result())


if __name__ == "__main__":
    unittest.main()
