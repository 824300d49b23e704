"""Checks vision-language fine-tuning through the command line, against figures of Transformers, PEFT and TRL.

STEPCAST_BINARY is the program under test. The test does not need PyTorch.
"""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
STEPCAST = os.environ.get("STEPCAST_BINARY", str(ROOT / "build" / "stepcast"))
Json = dict[str, Any]

# The counts of Transformers 5.17 on meta tensors.
PARAMETERS = {
    "qwen2.5-vl-3b": 3_754_622_976, "qwen2.5-vl-7b": 8_292_166_656, "qwen2.5-vl-32b": 33_452_718_336,
    "qwen2.5-vl-72b": 73_410_777_344, "qwen3-vl-2b": 2_127_532_032, "qwen3-vl-4b": 4_437_815_808,
    "qwen3-vl-8b": 8_767_123_696, "qwen3-vl-32b": 33_357_390_064, "qwen3-vl-30b-a3b": 31_070_754_032,
    "qwen3-vl-235b-a22b": 235_670_022_896, "gemma3-1b": 999_885_952, "gemma3-4b": 4_300_079_472,
    "gemma3-12b": 12_187_325_040, "gemma3-27b": 27_432_406_640, "qwen2-vl-2b": 2_208_985_600,
    "qwen2-vl-7b": 8_291_375_616,
}
ONE_GPU = "--topology h100-pcie-1 --samples 20k"
QWEN = f"--model qwen2.5-vl-3b {ONE_GPU}"
FROZEN = "--freeze-vision-tower --freeze-projector"


def run(line: str) -> subprocess.CompletedProcess:
    return subprocess.run([STEPCAST, *line.split()], capture_output=True, text=True)


class VisionLanguage(unittest.TestCase):
    def answer(self, line: str) -> Json:
        result = run(f"{line} --json")
        self.assertEqual(result.returncode, 0, result.stderr)
        return json.loads(result.stdout)

    def test_shipped_models_have_the_parameters_of_transformers(self) -> None:
        for name, parameters in PARAMETERS.items():
            with self.subTest(name):
                self.assertIn(f'"parameters": {parameters}', run(f"check {ROOT}/models/{name}.json --json").stdout)

    def test_a_reward_model_reads_images_and_scores_its_labels(self) -> None:
        config = {"model_type": "qwen2_vl", "hidden_size": 256, "intermediate_size": 512, "num_hidden_layers": 2,
                  "num_attention_heads": 2, "num_key_value_heads": 2, "vocab_size": 4096, "tie_word_embeddings": False,
                  "id2label": {"0": "reward"}, "vision_config": {"depth": 2, "hidden_size": 256}}
        counts = []
        for head in "ConditionalGeneration", "SequenceClassification":
            model = json.dumps({**config, "architectures": ["Qwen2VLFor" + head]}, separators=(",", ":"))
            counts.append(self.answer(f"memory --model {model} {ONE_GPU} --images 1 --seq-len 2048")["parameters"])
        self.assertEqual(counts[0] - counts[1], 4095 * 256)

    def test_assumed_images_are_stated(self) -> None:
        result = run(f"predict {QWEN} --lora --verbose")
        self.assertIn("--images 1 --image-pixels 451584", " ".join(result.stderr.split()))
        self.assertIn("1 per sample, of 451,584 pixels (assumed", result.stdout)
        self.assertFalse(self.answer(f"memory {QWEN} --lora --image-pixels 1M")["images"]["pixels_assumed"])

    def test_text_alone_leaves_the_tower_out_with_a_warning(self) -> None:
        for line, text_model in ((f"{QWEN} --images 0", "3.086 B"), (f"--model gemma3-4b {ONE_GPU}", "3.88 B")):
            with self.subTest(line):
                report = run(f"predict {line} --lora --verbose").stdout
                self.assertIn(f"{text_model} parameters", report)
                self.assertIn("model.vision is left out", report)

    def test_an_image_has_the_tokens_that_its_processor_gives(self) -> None:
        for model, size, tokens in (("qwen2.5-vl-3b", "896x672", 32 * 24), ("qwen3-vl-2b", "640x480", 20 * 15),
                                    ("gemma3-4b", "640x480", 256)):
            with self.subTest(model):
                images = self.answer(f"memory --model {model} {ONE_GPU} --lora --image-pixels {size}")["images"]
                self.assertEqual(images["tokens_per_image"], tokens)

    def test_image_tokens_add_to_the_text_and_are_packed_with_it(self) -> None:
        samples = f"memory {QWEN} --lora --images 2 --image-pixels 280x280 --mean-length 300 --length-sd 0"
        self.assertEqual(self.answer(samples)["lengths"]["mean_length"], 300 + 2 * 100)
        self.assertEqual(self.answer(f"{samples} --packing --seq-len 2048")["images"]["per_sequence"], 4 * 2)

    def test_a_frozen_tower_gets_no_adapters(self) -> None:
        with_images = self.answer(f"memory {QWEN} --lora {FROZEN}")
        self.assertEqual(with_images["trainable_parameters"],
                         self.answer(f"memory --model qwen2.5-3b {ONE_GPU} --lora")["trainable_parameters"])

    def test_checkpointing_saves_the_layer_inputs_of_a_frozen_tower(self) -> None:
        line = f"memory {QWEN} --lora {FROZEN} --image-pixels 896x672 --mbs 2"
        saved = (self.answer(line)["peak_memory_bytes"] -
                 self.answer(f"{line} --set stack.tower_input_gradients=false")["peak_memory_bytes"])
        # 32 layers save 2 images x 3,072 patches x 1,280 features in bf16. The projector saves a little more.
        self.assertAlmostEqual(saved / (32 * 2 * 3072 * 1280 * 2), 1.05, delta=0.06)

    def test_sdpa_is_launched_once_per_window(self) -> None:
        def cost_of_loop(question: str) -> float:
            line = f"predict {question} --lora --mbs 2 --global-batch-size 2 --image-pixels 896x672"
            line += " --set stack.costs.issue_forward=1ms --set stack.costs.issue_backward=1ms"
            return (self.answer(line)["simulated"]["step_time_s"] -
                    self.answer(f"{line} --set stack.tower_window_loop=false")["simulated"]["step_time_s"])
        # This CPU is the bottleneck. 28 layers have 2 images x 8 x 6 windows of 112 pixels, in three passes.
        self.assertAlmostEqual(cost_of_loop(QWEN) / (28 * (96 - 1) * 3 * 1e-3), 1, delta=0.02)
        self.assertEqual(cost_of_loop(f"{QWEN} --mean-length 300 --packing"), 0)
        self.assertEqual(cost_of_loop(f"--model qwen3-vl-2b {ONE_GPU}"), 0)

    def test_the_attention_package_is_imported_reported_and_exported(self) -> None:
        for attention in ("sdpa", "flash_attention_2"):
            with self.subTest(attention), tempfile.TemporaryDirectory() as folder:
                pathlib.Path(folder, "sft.yaml").write_text(
                    f"model_name_or_path: Qwen/Qwen2.5-VL-3B-Instruct\nattn_implementation: {attention}\n"
                    "use_peft: true\ndtype: bfloat16\n")
                result = run(f"import trl {folder}/sft.yaml --set trainer=sft --topology h200-1 -o {folder}/a.json")
                self.assertEqual(result.returncode, 0, result.stderr)
                self.assertEqual("tower_window_loop" in run(f"predict {folder}/a.json --verbose").stdout,
                                 attention == "sdpa")
                run(f"export launch {folder}/a.json -o {folder}/run.sh")
                self.assertIn(f'"{attention}"', pathlib.Path(folder, "run.sh").read_text())

    def test_search_finds_a_plan_as_fast_as_plain_fsdp(self) -> None:
        question = "--model gemma3-12b --topology dgx-h100 --samples 20k --images 1"
        with tempfile.TemporaryDirectory() as folder:
            self.assertEqual(run(f"search {question} -o {folder}/best.json").returncode, 0)
            best = self.answer(f"predict {folder}/best.json")
        self.assertEqual(best["tp"], 1)
        self.assertLess(best["simulated"]["step_time_s"],
                        1.02 * self.answer(f"predict {question}")["simulated"]["step_time_s"])

    def test_errors_name_the_fix(self) -> None:
        for line, code, message in (
                (f"{QWEN} --images 3 --image-pixels 1M --seq-len 2048", 3, "raise seq_len above 3828"),
                (f"--model qwen2.5-3b {ONE_GPU} --images 1", 3, "needs a model with a vision tower"),
                (f"{QWEN} --set training.frozen.layers=4", 6, "use freeze_tower"),
                ("--model qwen2.5-vl-3b --topology dgx-h100 --images 1 --pp 2", 6, "use pp 1")):
            with self.subTest(line):
                result = run(f"memory {line}")
                self.assertEqual(result.returncode, code, result.stderr)
                self.assertIn(message, result.stderr)


if __name__ == "__main__":
    unittest.main()
