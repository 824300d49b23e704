"""Tests amounts, counts, sizes and price lists as people type them. STEPCAST_BINARY is the program under test."""
import json
import os
import pathlib
import shlex
import subprocess
import tempfile
import unittest
from typing import Any

STEPCAST = os.path.abspath(os.environ["STEPCAST_BINARY"])
SEARCH = "search --model gpt2-small --tokens 1B --gpus 1 --global-batch-size 8 --today 2026-06-01"


class TypedValues(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def stepcast(self, line: str, code: int = 0) -> subprocess.CompletedProcess[str]:
        run = subprocess.run([STEPCAST, *shlex.split(line)], capture_output=True, text=True, cwd=self.folder)
        self.assertEqual(run.returncode, code, run.stderr)
        return run

    def answer(self, line: str) -> Any:
        return json.loads(self.stepcast(f"{line} --json").stdout)

    def test_amounts_may_name_the_currency(self) -> None:
        line = f"{SEARCH} --topologies h100,b200"
        plain = self.answer(f"{line} --budget 2500000 --price 2.2,5")
        for typed in ("--budget $2.5M --price $2.20,$5", "--budget '2,500,000 USD' --price '2.2 USD/h,USD 5'"):
            self.assertEqual(self.answer(f"{line} {typed}"), plain)

    def test_a_point_that_may_separate_thousands_is_rejected(self) -> None:
        for flag in ("--samples 20.000", "--mean-length 1.500", "--budget $250.000", "--seq-len 2.000"):
            error = self.stepcast(f"search --model gpt2-small --topology h100 {flag}", code=2).stderr
            self.assertIn("write " + flag.split()[1].replace(".", "").lstrip("$"), error)
        self.stepcast("memory --model gpt2-small --topology h100 --samples 1.500k --mean-length 61.25 --price 1.006")

    def test_a_size_selects_a_model_and_says_which(self) -> None:
        run = self.stepcast("memory --model 7B --topology h100")
        self.assertIn("7B is the shipped model llama2-7b; others of that size: qwen2.5-7b", run.stderr)
        self.assertIn("6b is dense, like Llama 3", self.stepcast("memory --model 6b --topology h100").stderr)

    def test_a_price_list_needs_only_the_gpu_and_the_price(self) -> None:
        (self.folder / "prices.csv").write_text("Provider,GPU,Price\nNorth,H100,$2.49\nSouth,NVIDIA H100 SXM,1.99/hr\n")
        run = self.stepcast(f"{SEARCH} --offers prices.csv --json")
        self.assertIn("one GPU for one hour, on demand", run.stderr)
        offers = json.loads(run.stdout)["offers"]
        self.assertEqual([offer["name"] for offer in offers], ["North H100", "South H100 SXM"])
        self.assertNotIn("valid_on", offers[0])
        self.assertIn("South H100 SXM", self.stepcast(f"{SEARCH} --offers prices.csv").stdout.splitlines()[0])

    def test_each_side_of_an_image_is_rounded_to_whole_tokens(self) -> None:
        # Python rounds 400 / 32 = 12.5 to 12. 1280 / 28 and 720 / 28 round to 46 and 26.
        # The processor enlarges 32 x 32 pixels to its minimum of 56 x 56.
        for model, size, tokens in (("qwen3-vl-2b", "400x400", 12 * 12), ("qwen2.5-vl-3b", "1280x720", 46 * 26),
                                    ("qwen2.5-vl-3b", "32x32", 2 * 2)):
            (self.folder / "s.json").write_text(json.dumps(
                {"model": model, "topology": "h100", "stack": "transformers", "plan": {"dp": 1},
                 "training": {"global_batch_size": 1, "seq_len": 2048}}))
            for question in (f"--model {model} --topology h100-pcie-1 --lora", "s.json"):
                self.assertEqual(self.answer(f"memory {question} --image-pixels {size}")["images"]["tokens_per_image"],
                                 tokens)

    def test_a_side_is_not_taken_for_the_pixels_of_an_image(self) -> None:
        error = self.stepcast("memory --model qwen2.5-vl-3b --topology h100 --image-pixels 512", code=2).stderr
        self.assertIn("write 512x512", error)

    def test_a_folder_does_not_hide_the_shipped_comparisons(self) -> None:
        (self.folder / "site").mkdir()
        run = subprocess.run([STEPCAST, "methods", "site"], capture_output=True, text=True, cwd=self.folder)
        self.assertIn("sites", run.stderr)


if __name__ == "__main__":
    unittest.main()
