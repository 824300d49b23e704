"""Tests the codes of assumptions and warnings. STEPCAST_BINARY is the program."""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest
from typing import Any

PROGRAM = os.environ["STEPCAST_BINARY"]


class CodedNotes(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def response(self, line: str) -> Any:
        request = json.dumps({"arguments": line.split(), "folder": str(self.folder)})
        run = subprocess.run([PROGRAM, "worker"], input=request + "\n", capture_output=True, text=True, check=True)
        response = json.loads(run.stdout)
        self.assertEqual(response["exit_code"], 0, response["message"])
        return response

    def printed_notes(self, line: str) -> dict[str, Any]:
        return {note["code"]: note for note in self.response(line)["notes"]}

    def result_notes(self, line: str) -> dict[str, Any]:
        result = json.loads(self.response(f"{line} --json")["output"])
        self.assertEqual([note["text"] for note in result["coded_notes"] if note["kind"] == "warning"],
                         result["warnings"])
        return {note["code"]: note for note in result["coded_notes"]}

    def test_inherited_costs_are_a_source_and_no_warning(self) -> None:
        notes = self.result_notes("predict lora-llama3-70b-8xh100-bridge")
        self.assertNotIn("stack_beyond_fit", notes)
        self.assertEqual(notes["inherited_costs"]["fields"], {"stack": "megatron-bridge", "base": "nemo"})

    def test_defaults_are_fields(self) -> None:
        notes = self.printed_notes("memory --model 1b --topology h100 --tp 2")
        self.assertEqual(notes["default_values"]["fields"]["num_gpus"], "8")
        self.assertEqual(notes["model_of_size"]["fields"]["size"], "1b")

    def test_a_result_has_the_code_of_each_warning(self) -> None:
        job = "--model gpt2-small --topology h100 --gpus 24 --tp 3 --seq-len 768 --network roce"
        for command in ("predict", "memory"):
            notes = self.result_notes(f"{command} {job} --set placement.gpus_per_node=8")
            self.assertEqual(notes["groups_straddle_nodes"]["fields"], {"path": "plan.tp", "degree": "3"})
            self.assertEqual("lossless_fabric" in notes, command == "predict")

    def test_a_weak_ground_keeps_its_code(self) -> None:
        job = "--model qwen2.5-0.5b --topology 4090 --seq-len 256 --samples 64"
        for command in ("predict", "search"):
            self.assertIn("few_steps", self.result_notes(f"{command} {job} --global-batch-size 8"))

    def test_gpus_replaces_only_an_imports_assumption_about_their_number(self) -> None:
        (self.folder / "run.sh").write_text(
            "deepspeed 'my GPU trainer.py' --model_name_or_path meta-llama/Meta-Llama-3-8B --bf16 True "
            "--per_device_train_batch_size 1 --max_length 256\n")
        line = "import auto run.sh --topology h100 -o run.json"
        assumed = self.printed_notes(line)
        self.assertEqual(assumed["gpu_count"]["option"], "--gpus")
        self.assertIn("custom_program", assumed)
        self.assertEqual(set(assumed) - set(self.printed_notes(f"{line} --gpus 8")), {"gpu_count"})


if __name__ == "__main__":
    unittest.main()
