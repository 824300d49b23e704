"""Tests that the packages, their releases and a layer's shape choose its kernel, from the import to the verdict."""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest
from typing import Any

PIP_LIST = "Package      Version\n------------ -------\ntorch        2.11.0\ntransformers 5.17.0\n"
SCRIPT = ("torchrun --nproc_per_node 8 run_clm.py --model_name_or_path Qwen/Qwen3.5-9B-Base --do_train "
          "--block_size 1024 --per_device_train_batch_size 8 --bf16 "
          "--fsdp 'full_shard auto_wrap' --max_steps 40 --output_dir out\n")


def job(model: Any, seq_len: int, **stack: str) -> str:
    return json.dumps({"model": model, "topology": "h100", "stack": {"like": "transformers", **stack},
                       "plan": {"dp": 1, "micro_batch_size": 1},
                       "training": {"global_batch_size": 1, "seq_len": seq_len}})


class KernelChoice(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def stepcast(self, *words: str, code: int = 0) -> subprocess.CompletedProcess[str]:
        done = subprocess.run([os.environ["STEPCAST_BINARY"], *words], cwd=self.folder, capture_output=True, text=True)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def predicted(self, *words: str) -> Any:
        return json.loads(self.stepcast("predict", *words, "--json", "--ignore-memory").stdout)

    def imported(self, packages: str, script: str = SCRIPT) -> tuple[Any, str]:
        (self.folder / "run.sh").write_text(script)
        (self.folder / "packages.txt").write_text(packages)
        done = self.stepcast("import", "auto", "run.sh", "--topology", "b200", "--versions", "packages.txt", "-o",
                             "run.json")
        return self.predicted("run.json"), done.stdout + done.stderr

    def test_a_whole_list_of_packages_shows_which_are_absent(self) -> None:
        # huggingface/transformers issue 48718 and pull request 48692 measured 1.22, 0.70 and 0.60 s.
        fla = "flash-linear-attention 0.5.0\n"
        for more, measured in (("", 1.22), (fla, 0.70), (fla + "causal-conv1d 1.6.0\n", 0.60)):
            answer, notes = self.imported(PIP_LIST + more)
            self.assertAlmostEqual(answer["expected_step_time_s"] / measured, 1, delta=0.25)
            self.assertEqual("install flash-linear-attention" in notes, not more)
            self.assertLess(answer["needed_memory_bytes"], answer["memory_capacity_bytes"])

    def test_a_requirements_file_does_not_show_absence(self) -> None:
        for text in ("torch==2.11.0\ntransformers==5.17.0\n",
                     '[[package]]\nname = "torch"\nversion = "2.11.0"\n[package.dependencies]\nmpmath = ">=1.1"\n'):
            self.assertLess(self.imported(text)[0]["expected_step_time_s"], 0.7)

    def test_every_form_of_a_whole_list_shows_absence(self) -> None:
        for text in ("mpmath==1.3.0\ntorch @ file:///opt/torch-2.13.0a0%2B81-cp312.whl\ntransformers==5.17.0\n",
                     "dependencies:\n  - pip:\n      - mpmath==1.3.0\n      - torch==2.11.0\n"):
            self.assertIn("install flash-linear-attention", self.imported(text)[1])

    def test_deepseek_v4_runs_eagerly_under_transformers(self) -> None:
        text = self.stepcast("predict", job({"like": "deepseek-v4-flash", "num_layers": 4}, 1024), "--ignore-memory")
        for kernel in "eager attention over all keys", "hyper-connections in plain PyTorch":
            self.assertIn(kernel, " ".join(text.stdout.split()))

    def test_the_script_of_deepseek_v4_selects_eager_attention(self) -> None:
        self.stepcast("export", "launch", *"--model deepseek-v4-flash --topology h200 --gpus 64 --fsdp --mbs 1 --lora "
                      "--checkpoint deepseek-ai/DeepSeek-V4-Flash -o run.sh".split())
        self.assertIn('"attn_implementation": "eager"', (self.folder / "run.sh").read_text())

    def test_flash_attention_needs_ampere(self) -> None:
        flash = job({"like": "llama3.2-1b", "num_layers": 2}, 512, attn_implementation="flash_attention")
        refusal = self.stepcast("predict", flash, "--topology", "t4", "--precision", "fp16", code=4)
        self.assertIn("cannot start", " ".join(refusal.stderr.split()))

    def test_llama_factory_falls_back_without_flash_attention(self) -> None:
        script = ("llamafactory-cli train --stage sft --finetuning_type lora --model_name_or_path Qwen/Qwen3-4B "
                  "--cutoff_len 2048 --bf16 --flash_attn ")
        self.assertEqual(*(self.imported(PIP_LIST, script + kernel)[0]["peak_memory_bytes"]
                           for kernel in ("fa2", "sdpa")))

    def test_a_log_that_names_an_absent_package_gives_the_cause(self) -> None:
        self.imported("transformers==5.17.0\n")
        (self.folder / "run.log").write_text(
            "`flash-linear-attention` is not installed\n"
            + "".join(f"step {i}: step time 1.22 s\n" for i in range(1, 30)))
        self.assertIn("Install flash-linear-attention",
                      self.stepcast("predict", "run.json", "--measured", "run.log").stdout)

    def test_sdpa_skips_no_score_outside_a_window(self) -> None:
        def attention(**stack: str) -> float:
            answer = self.predicted(job({"like": "mistral-7b", "num_layers": 2}, 32768, **stack))
            return next(float(part["time_s"]) for part in answer["compute"] if part["name"] == "attention")

        # A window of 4,096 has under an eighth of all pairs of 32,768 tokens.
        self.assertGreater(attention(), 8 * attention(attn_implementation="flash_attention"))

    def test_heads_wider_than_256_have_no_flash_kernel(self) -> None:
        model = {"like": "llama3-8b", "num_layers": 2, "head_dim": 512}
        refusal = self.stepcast("predict", job(model, 8192, attn_implementation="flash_attention"), code=4)
        self.assertIn("cannot start", refusal.stderr)
        old, new = (self.predicted(job(model, 8192, packages=f"transformers=={release}"))["peak_memory_bytes"]
                    for release in ("5.8.0", "5.17.0"))
        # The math kernel saves at least one fp32 copy of the scores of 32 heads in each layer.
        self.assertGreater(old - new, 2 * 32 * 8192**2 * 4)

    def test_chunked_and_sparse_attention_have_no_flash_kernel(self) -> None:
        for name in "llama4-scout", "deepseek-v3.2":
            refused = job({"like": name, "num_layers": 4}, 4096, attn_implementation="flash_attention")
            self.assertIn("cannot start", self.stepcast("predict", refused, "--ignore-memory", code=4).stderr)

    def test_sinks_need_eager_attention_unless_the_configuration_names_a_kernel(self) -> None:
        script = SCRIPT.replace("Qwen/Qwen3.5-9B-Base", "openai/gpt-oss-20b")
        eager, named, fused = (
            self.imported("transformers==5.17.0\n", script.rstrip() + flag)[0]["peak_memory_bytes"]
            for flag in ("", " --attn_implementation eager", " --attn_implementation flex_attention"))
        self.assertEqual(named, eager)
        # Each of 24 layers saves the 16-bit probabilities of 8 samples and 64 heads.
        self.assertGreater(eager - fused, 24 * 8 * 64 * 1024**2 * 2 * 0.9)


if __name__ == "__main__":
    unittest.main()
