"""Tests that `stepcast import` applies the defaults of a run's releases, and names what it does not understand.

The expected defaults are those in the tagged sources of TRL and Transformers. STEPCAST_BINARY is the program.
"""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest
from typing import Any

STEPCAST = os.path.abspath(os.environ["STEPCAST_BINARY"])
SFT = "model_name_or_path: Qwen/Qwen2.5-7B\ndtype: bfloat16\nper_device_train_batch_size: 1\nmax_length: 1024\n"
LONG_LORA = ("model_name_or_path: Qwen/Qwen2.5-7B\ndtype: bfloat16\nbf16: true\ngradient_checkpointing: true\n"
             "use_peft: true\nper_device_train_batch_size: 1\nmax_length: 40000\n")
MEGATRON = ("torchrun --nproc_per_node 8 pretrain_gpt.py --num-layers 2 --hidden-size 64 --num-attention-heads 4 "
            "--seq-length 64 --vocab-size 128 --micro-batch-size 1 --global-batch-size 8 ")
TRAINER = "torchrun --nproc_per_node 2 train.py --model_name_or_path Qwen/Qwen2.5-0.5B --per_device_train_batch_size 1 "
Run = subprocess.CompletedProcess[str]


class Imports(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def stepcast(self, *words: str) -> Run:
        return subprocess.run([STEPCAST, *words], capture_output=True, text=True, cwd=self.folder)

    def run_import(self, text: str, *options: str, name: str = "sft.yaml") -> Run:
        (self.folder / name).write_text(text)
        kind = "trl" if name == "sft.yaml" else "auto"
        return self.stepcast("import", kind, name, "--topology", "h100", "-o", "run.json", *options)

    def imported(self, text: str, *options: str, name: str = "sft.yaml") -> Any:
        run = self.run_import(text, *options, name=name)
        self.assertEqual(run.returncode, 0, run.stderr)
        return json.loads((self.folder / "run.json").read_text())

    def predicted(self, *options: str) -> Any:
        run = self.stepcast("predict", "run.json", "--json", "--ignore-memory", *options)
        self.assertEqual(run.returncode, 0, run.stderr)
        return json.loads(run.stdout)

    def notes(self, *options: str) -> dict[str, Any]:
        return {note["code"]: note for note in self.predicted(*options)["coded_notes"]}


def trl_defaults(scenario: Any) -> tuple[str, str, str]:
    training = scenario["training"]
    return training.get("precision", "bf16"), scenario["plan"].get("recompute", "none"), training["loss"]


class Versions(Imports):
    def test_transformers_decides_whether_sdpa_masks_packed_samples(self) -> None:
        for version, has_mask in (("4.52", False), ("4.53", True)):
            scenario = self.imported(SFT + "packing: true\n", "--versions", f"trl==0.19,transformers=={version}")
            self.assertEqual("dense_document_mask" in scenario["stack"], has_mask, version)

    def test_a_release_that_gathers_the_head_for_each_chunk_is_refused(self) -> None:
        (self.folder / "fsdp.yaml").write_text(
            "distributed_type: FSDP\nnum_processes: 8\nfsdp_config:\n  fsdp_version: 2\n"
            "  fsdp_auto_wrap_policy: TRANSFORMER_BASED_WRAP\n  fsdp_reshard_after_forward: true\n")
        chunked = SFT + "loss_type: chunked_nll\n"
        run = self.run_import(chunked, "--with", "fsdp.yaml", "--versions", "trl==1.5.0")
        self.assertEqual(run.returncode, 6, run.stderr)
        self.assertIn("upgrade TRL", run.stderr)
        self.imported(chunked, "--with", "fsdp.yaml", "--versions", "trl==1.7.0")
        self.imported(SFT, "--with", "fsdp.yaml", "--versions", "trl==1.5.0")

    def test_sft_trains_the_logits_of_a_checkpoint_without_a_head(self) -> None:
        (self.folder / "config.json").write_text(json.dumps(
            {"model_type": "bloom", "architectures": ["BloomModel"], "n_layer": 2, "hidden_size": 64, "n_head": 4,
             "vocab_size": 512}))
        self.assertNotIn("num_labels", json.dumps(self.imported(SFT, "--model", "./config.json")))

    def test_a_saved_model_keeps_the_period_of_its_moe_layers_in_an_export(self) -> None:
        (self.folder / "config.json").write_text(json.dumps(
            {"model_type": "qwen3_moe", "hidden_size": 512, "num_hidden_layers": 4, "num_attention_heads": 8,
             "intermediate_size": 1024, "num_experts": 8, "num_experts_per_tok": 2, "decoder_sparse_step": 2}))
        self.stepcast("import", "auto", "config.json", "-o", "model.json")
        run = self.stepcast(*"export launch --model ./model.json --topology h100 --gpus 2 --stack transformers".split())
        self.assertIn('"decoder_sparse_step": 2', run.stdout, run.stderr)

    def test_a_patch_release_dates_the_other_packages(self) -> None:
        # Transformers 4.49 appeared on 2025-02-17, between DeepSpeed 0.16.3 and 0.16.4.
        for version, shifts_logits in (("0.16.3", True), ("0.16.7", False)):
            scenario = self.imported(SFT, "--versions", f"deepspeed=={version}")
            self.assertEqual("shifted_logits" in scenario["stack"], shifts_logits, version)

    def test_each_release_of_trl_has_its_defaults(self) -> None:
        mixed = SFT.replace("dtype: bfloat16\n", "")
        for version, expected in {"0.18.2": ("fp32", "none", "plain"), "0.19.0": ("bf16", "none", "plain"),
                                  "0.22.0": ("bf16", "full", "plain"), "1.6.0": ("bf16", "full", "plain"),
                                  "1.7.0": ("bf16", "full", "chunked_nll")}.items():
            with self.subTest(version):
                self.assertEqual(trl_defaults(self.imported(mixed, "--versions", f"trl=={version}")), expected)

    def test_versions_are_read_in_the_forms_that_tools_print(self) -> None:
        for text in ("torch==2.5.1\ntrl[peft]==0.21.0  # pinned\n",
                     "Package Version\n------- -------\ntrl     0.21.0\n",
                     "- TRL version: 0.21.0.dev0+a1b2c3\r\n", "- `trl` version: 0.21.0\n", "trl=0.21.0=pypi_0\n",
                     '[[package]]\nname = "trl"\nversion = "0.21.0"\n'):
            with self.subTest(text):
                (self.folder / "env.txt").write_text(text)
                self.assertEqual(trl_defaults(self.imported(SFT, "--versions", "env.txt")), ("bf16", "none", "plain"))

    def test_bounds_and_other_packages_state_no_version(self) -> None:
        (self.folder / "requirements.txt").write_text("trl>=0.9.0\nsentence-transformers==3.0.1\n# trl==0.8.0\n")
        self.assertEqual(trl_defaults(self.imported(SFT))[2], "chunked_nll")

    def test_a_requirements_file_beside_the_run_is_named_and_the_option_overrides_it(self) -> None:
        (self.folder / "requirements.txt").write_text("trl==0.24.0\n")
        self.assertIn("requirements.txt", self.run_import(SFT).stderr)
        self.assertEqual(trl_defaults(self.imported(SFT))[2], "plain")
        self.assertEqual(trl_defaults(self.imported(SFT, "--versions", "trl==1.8.0"))[2], "chunked_nll")

    def test_a_log_dates_the_other_packages_but_a_deprecation_does_not(self) -> None:
        progress = "".join(f"{n}%|#| {n}/100 [00:{2 * n:02}<03:00,  2.00s/it]\n" for n in range(1, 20))
        log = self.folder / "train.log"
        log.write_text("This argument will be removed in Transformers 4.46.0\n" + progress)
        self.assertEqual(trl_defaults(self.imported(SFT, "--log", "train.log"))[2], "chunked_nll")
        log.write_text('  "transformers_version": "4.46.1",\n' + progress)
        scenario = self.imported(SFT, "--log", "train.log")
        self.assertEqual(trl_defaults(scenario)[1:], ("none", "plain"))
        self.assertTrue(scenario["stack"]["shifted_logits"])
        run = self.run_import(SFT, "--log", "train.log", "--versions", "transformers==4.57.1")
        self.assertIn("although its log states 4.46.1", run.stderr)

    def test_a_removed_key_dates_the_file(self) -> None:
        self.assertEqual(trl_defaults(self.imported(SFT + "overwrite_output_dir: true\n"))[2], "plain")

    def test_transformers_4_quantizes_and_adapts_the_experts(self) -> None:
        text = ("model_name_or_path: Qwen/Qwen3-30B-A3B\ndtype: bfloat16\nuse_peft: true\nload_in_4bit: true\n"
                "lora_target_modules: [q_proj]\nper_device_train_batch_size: 1\n")
        sizes = []
        for version in ("4.57.1", "5.2.0"):
            self.imported(text, "--gpus", "1", "--versions", f"transformers=={version}")
            sizes.append(self.predicted()["peak_memory_bytes"])
        # The experts have 48 x 128 x 3 x 2048 x 768 weights, of 0.5625 or 2 bytes each.
        self.assertAlmostEqual((sizes[1] - sizes[0]) / (48 * 128 * 3 * 2048 * 768 * (2 - 0.5625)), 1, delta=0.05)

    def test_an_entry_that_gives_no_version_is_named(self) -> None:
        (self.folder / "range.txt").write_text("transformers==4.57.1\ntrl>=0.12,<0.16\n")
        (self.folder / "other.txt").write_text("numpy==2.2.1\n")
        for value, text in (("range.txt", "no exact version of trl"), ("other.txt", "no exact version of Transformers"),
                            ("trl==0.15.2,transfomers==4.49", "transfomers==4.49: the releases of this package")):
            with self.subTest(value):
                self.assertIn(text, self.run_import(SFT, "--versions", value).stderr)

    def test_an_extra_in_a_lock_file_is_no_entry(self) -> None:
        (self.folder / "poetry.lock").write_text('[[package]]\nname = "trl"\nversion = "0.15.2"\n\n'
                                                 '[package.extras]\ndeepspeed = ["deepspeed (>=0.14.4)"]\n')
        notes = self.run_import(SFT, "--versions", "poetry.lock").stderr
        self.assertIn("TRL 0.15.2", notes)
        self.assertNotIn("no exact version", notes)

    def test_a_script_that_installs_a_release_has_its_defaults(self) -> None:
        script = "pip install trl==0.24.0\naccelerate launch -m trl.scripts.sft --model_name_or_path Qwen/Qwen2.5-7B\n"
        self.assertEqual(trl_defaults(self.imported(script, name="run.sh"))[2], "plain")

    def test_a_malformed_version_is_an_error(self) -> None:
        for value in ("trl", "trl>=0.15", "trl==new", "missing.txt"):
            with self.subTest(value):
                run = self.run_import(SFT, "--versions", value)
                self.assertEqual(run.returncode, 2)
                self.assertIn(value, run.stderr)


class DecisiveReleases(Imports):
    def test_the_release_that_decides_the_verdict_is_named(self) -> None:
        # The plain loss holds 12 bytes for each of 40,000 x 152,064 logits: 68 GiB beside 14 GiB of weights.
        self.imported(LONG_LORA, "--gpus", "1")
        self.assertEqual(self.predicted()["fit"], "fits")
        fields = self.notes()["release_decides_fit"]["fields"]
        self.assertEqual((fields["release"], fields["fit"]), ("TRL before 1.7", "does not fit"))
        self.imported(LONG_LORA, "--gpus", "1", "--versions", "trl==1.6.0,transformers==5.9.0")
        self.assertEqual(self.predicted()["reserved_memory_bytes"], int(fields["needed_bytes"]))

    def test_a_saved_copy_keeps_the_other_releases(self) -> None:
        self.imported(LONG_LORA, "--gpus", "1")
        self.predicted("-o", "copy.json")
        self.assertIn("TRL before 1.7", self.stepcast("memory", "copy.json", "--json").stdout)

    def test_no_release_is_named_if_it_decides_nothing_or_is_stated(self) -> None:
        self.imported(LONG_LORA, "--gpus", "1")
        self.assertNotIn("release_decides_fit", self.notes("--set", "training.seq_len=1024"))
        self.assertNotIn("release_decides_fit", self.notes("--set", "training.loss=chunked_nll"))
        self.imported(LONG_LORA, "--gpus", "1", "--versions", "trl==1.8.0")
        self.assertNotIn("release_decides_fit", self.notes())

    def test_a_job_that_does_not_fit_names_a_later_release_with_which_it_does(self) -> None:
        self.imported(LONG_LORA, "--gpus", "1", "--versions", "transformers==5.6.0")
        run = self.stepcast("predict", "run.json")
        self.assertEqual(run.returncode, 4)
        self.assertIn("TRL 1.7 or later", " ".join(run.stderr.split()))


class UnknownWords(Imports):
    def test_a_yaml_document_after_an_end_marker_is_rejected(self) -> None:
        self.assertIn("second YAML document", self.run_import(SFT + "...\npacking: true\n").stderr)
        self.imported(SFT + "...\n")

    def test_an_unknown_setting_widens_both_intervals_and_offers_a_capture(self) -> None:
        text = "base_model: Qwen/Qwen2.5-0.5B\nsequence_len: 1024\nbf16: true\ndatasets: [{path: d}]\n"
        self.imported(text, name="run.yml")
        known = self.predicted()
        run = self.run_import(text + "turbo_layers: 3\n", "--accept", "all", name="run.yml")
        self.assertIn("stepcast capture --topology h100 --gpus 8 -o run-2.json -- axolotl train run.yml", run.stderr)
        unknown = self.predicted()
        self.assertIn("turbo_layers", self.stepcast("memory", "run.json").stdout)
        for middle, low, high in (("expected_step_time_s", "step_time_low_s", "step_time_high_s"),
                                  ("reserved_memory_bytes", "reserved_memory_low_bytes", "reserved_memory_high_bytes")):
            self.assertEqual(unknown[middle], known[middle])
            self.assertLess(unknown[low], 0.95 * known[low])
            self.assertGreater(unknown[high], 1.05 * known[high])
        self.imported(text + "turbo_log_path: x\n", "--accept", "all", name="run.yml")
        self.assertEqual(self.predicted()["step_time_high_s"], known["step_time_high_s"])

    def test_a_typographic_dash_is_an_error_as_for_argparse(self) -> None:
        for command in (MEGATRON, TRAINER):
            for word in ("\u2013bf16", "\u2014bf16", "-\u2013bf16"):
                with self.subTest(command=command, word=word):
                    run = self.run_import(f"{command}{word} --seed 1\n", name="run.sh")
                    self.assertEqual(run.returncode, 3, run.stderr)
                    self.assertIn(f'"{word}"', run.stderr)
                    self.assertIn("write --bf16", run.stderr)

    def test_a_longer_limit_does_not_pass_for_longer_samples(self) -> None:
        self.imported("base_model: Qwen/Qwen2.5-0.5B\nsequence_len: 1024\ndatasets: [{path: d}]\n", name="run.yml")
        self.assertIn("samples_keep_length", self.notes("--set", "training.seq_len=4096"))
        self.assertNotIn("samples_keep_length", self.notes("--seq-len", "4096", "--mean-length", "4096"))

    def test_stray_words_are_named(self) -> None:
        self.assertIn("\u2013bf16", self.run_import(TRAINER + "\n  \u2013bf16\n", name="run.sh").stderr)
        for text, word in ((MEGATRON + "bf16", "bf16"), (MEGATRON + "--lr 1e-4 -bf16", "-bf16"),
                           (TRAINER.replace("train.py", "train.py large") + "--lr 1e-4", "large")):
            with self.subTest(text):
                run = self.run_import(text + "\n", name="run.sh")
                self.assertEqual(run.returncode, 0, run.stderr)
                self.assertIn(f'the word "{word}"', run.stderr)


if __name__ == "__main__":
    unittest.main()
