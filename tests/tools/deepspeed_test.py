"""Tests that DeepSpeed's sizes pass through import, memory, the remedies and export.

trainer_table_test.py compares the peaks with captures of DeepSpeed.
"""
import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest
from typing import Any

PROGRAM = os.environ["STEPCAST_BINARY"]
PARAMETERS = 8_030_261_248  # of Llama 3 8B


class Deepspeed(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def stepcast(self, line: str, code: int = 0) -> "subprocess.CompletedProcess[str]":
        run = subprocess.run([PROGRAM, *line.split()], cwd=self.folder, capture_output=True, text=True)
        self.assertEqual(run.returncode, code, run.stderr)
        return run

    def import_run(self, gpus: int, flags: str = "", **zero: Any) -> str:
        """Imports a fine-tuning run with short samples as run.json, and returns the import's notes."""
        (self.folder / "ds.json").write_text(json.dumps({"bf16": {"enabled": True}, "zero_optimization": zero}))
        (self.folder / "run.sh").write_text(
            f"torchrun --nproc_per_node {gpus} train.py --model_name_or_path meta-llama/Meta-Llama-3-8B "
            f"--deepspeed ds.json --bf16 True --per_device_train_batch_size 1 --max_length 256 {flags}\n")
        return self.stepcast("import auto run.sh --topology h100 -o run.json").stderr

    def peak(self, gpus: int, flags: str = "", **zero: Any) -> int:
        self.import_run(gpus, flags, **zero)
        return int(json.loads(self.stepcast("predict run.json --json --ignore-memory").stdout)["peak_memory_bytes"])

    def test_the_foreach_update_needs_two_more_bytes_per_element_of_the_shard(self) -> None:
        more = self.peak(4, "--optim adamw_torch", stage=2) - self.peak(4, stage=2)
        self.assertAlmostEqual(more / (2 * PARAMETERS / 4), 1, delta=0.01)

    def test_a_file_for_transformers_4_has_its_default_optimizer(self) -> None:
        self.assertEqual(self.peak(4, "--evaluation_strategy no", stage=2),
                         self.peak(4, "--optim adamw_torch", stage=2))

    def test_the_memory_of_an_evaluation_is_predicted(self) -> None:
        def evaluation(flags: str) -> int:
            self.import_run(4, "--eval_strategy " + flags, stage=3)
            stage = json.loads(self.stepcast("predict run.json --json").stdout)["stages"][0]
            return int(stage.get("evaluation_bytes") or 0)

        # The default of 8 samples has 6 x 256 x 128,256 logits of 10 bytes more than 2 samples.
        self.assertEqual(evaluation("epoch") - evaluation("epoch --per_device_eval_batch_size 2"), 6 * 256 * 1282560)
        for flags in "no", "steps --per_device_eval_batch_size 1", "steps --use_liger_kernel True":
            self.assertEqual(evaluation(flags), 0)
        # This key dates the run to releases in which Liger skips the logits only in training.
        self.assertGreater(evaluation("steps --use_liger_kernel True --overwrite_output_dir"), 8 * 256 * 1282560)

    def test_offload_on_a_part_of_a_node_is_offered_the_whole_host(self) -> None:
        # The optimizer alone has 12 bytes per parameter, or 96 GB, and an eighth of the host has 64 GB.
        self.import_run(1, stage=2, offload_optimizer={"device": "cpu"})
        line = "predict run.json --set topology.node.host_memory=512GB "
        remedy = re.findall(r"1 of the node's 8 GPUs.* add (--set \S+)", self.stepcast(line, 4).stderr)
        self.assertIn("it fits", self.stepcast(line + remedy[0]).stdout)

    def test_the_bucket_of_stage_3_is_resident(self) -> None:
        more = self.peak(4, stage=3, reduce_bucket_size=6e8) - self.peak(4, stage=3, reduce_bucket_size=1e8)
        self.assertAlmostEqual(more / 1e9, 1, delta=0.001)

    def test_a_peak_in_the_update_is_named_and_gets_a_free_remedy(self) -> None:
        self.import_run(2, stage=3, sub_group_size=1e12)
        self.assertIn("a smaller batch does not help", self.stepcast("memory run.json").stdout)
        error = self.stepcast("predict run.json", 4).stderr
        self.assertNotIn("--mean-length", error)
        remedy = re.findall(r"\+0 % step time.*: (--set stack.traits.sub_group_size=\d+)", error)
        self.assertIn("ZeRO-3", self.stepcast(f"predict run.json {remedy[0]}").stdout)

    def test_an_export_keeps_the_sizes_and_the_optimizer(self) -> None:
        for zero in ({"stage": 2, "overlap_comm": False, "reduce_bucket_size": 50_000_000},
                     {"stage": 3, "sub_group_size": 200_000_000, "stage3_max_live_parameters": 0,
                      "zero_hpz_partition_size": 4}):
            self.import_run(8, "--optim adamw_torch", **zero)
            script = self.stepcast("export accelerate run.json -o -").stdout
            for key, value in {**zero, "optim": "adamw_torch"}.items():
                self.assertIn(f'"{key}": {json.dumps(value)}', script)
            self.assertNotIn('"AdamW"', script)

    def test_weights_that_stay_gathered_are_named(self) -> None:
        self.assertRegex(self.import_run(8, stage=3, stage3_param_persistence_threshold=1e9), "left out.*persistence")
        self.assertNotIn("persistence", self.import_run(8, stage=3, stage3_param_persistence_threshold=1e5))

    def test_an_empty_file_is_refused(self) -> None:
        self.import_run(8, stage=3)
        (self.folder / "ds.json").write_text("{}")
        self.assertIn("ds.json", self.stepcast("import auto run.sh --topology h100 -o -", 3).stderr)


if __name__ == "__main__":
    unittest.main()
