"""Compares the description of each family's job with a capture of the same job (tests/oracles/family_records.py).

With --table, it prints every difference.
"""
import json
import os
import pathlib
import subprocess
import sys
import unittest
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "oracles"))

from family_records import FOLDER, jobs  # noqa: E402

TOLERANCES = {"flops": 0.05, "time": 0.10, "memory": 0.05}
# The largest difference of each job that is beyond a tolerance. tools/manual/fine-tuning.md names these families.
KNOWN = {
    "llama2-7b-lora": {"time": 0.11}, "llama3-8b-lora": {"time": 0.11}, "qwen2.5-7b-lora": {"time": 0.11},
    "pythia-6.9b-lora": {"time": 0.18}, "mixtral-8x7b-lora": {"time": 0.16}, "gpt-oss-20b-lora": {"time": 0.13},
    "llama4-scout": {"time": 0.13, "memory": 0.06}, "qwen3.5-9b": {"time": 0.11}, "qwen3.5-9b-lora": {"time": 0.12},
    "kimi-linear-48b-a3b-lora": {"time": 0.11},
    "clip-vit-large-14": {"time": 0.16, "memory": 0.08},
    "whisper-large-v3": {"time": 0.13}, "vgg-16": {"time": 0.11}, "resnext-50-32x4d": {"time": 0.18},
    "efficientnet-b0": {"time": 0.14},
}


def predicted(scenario: dict[str, Any]) -> Any:
    done = subprocess.run([os.environ["STEPCAST_BINARY"], "predict", json.dumps(scenario), "--json", "--ignore-memory"],
                          capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def both(name: str) -> tuple[Any, Any]:
    record = {"capture": {"file": str(FOLDER / f"{name}.capture.gz")}, "topology": "h100", "num_gpus": 1,
              "stack": "capture"}
    return predicted(jobs()[name]), predicted(record)


def figures(answer: Any) -> dict[str, float]:
    time = answer["simulated"]["step_time_s"]
    return {"flops": answer["simulated"]["hardware_flops_utilization"] * time, "time": time,
            "memory": answer["peak_memory_bytes"]}


def differences(name: str) -> dict[str, float]:
    described, captured = map(figures, both(name))
    return {key: described[key] / captured[key] - 1 for key in TOLERANCES}


class Families(unittest.TestCase):
    def test_a_description_agrees_with_its_capture(self) -> None:
        for name in jobs():
            for key, difference in differences(name).items():
                with self.subTest(name, figure=key):
                    self.assertLessEqual(abs(difference), KNOWN.get(name, {}).get(key, TOLERANCES[key]))


if __name__ == "__main__":
    if sys.argv[1:] == ["--table"]:
        for job in jobs():
            print(f"{job:30}", *(f"{key} {value:+7.1%}" for key, value in differences(job).items()))
    else:
        unittest.main()
