"""`live` and `profile` in builds without CUDA, cuDNN or NCCL, on emulated GPUs."""
import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

BINARY = pathlib.Path(os.environ["STEPCAST_BINARY"]).resolve()
MODEL = {"name": "Micro GPT", "source": "made for a test", "num_layers": 1, "hidden_size": 32, "num_heads": 2,
         "vocab_size": 64, "max_positions": 16}
TRAINING: dict[str, object] = {"global_batch_size": 2, "seq_len": 16, "precision": "fp32"}
TWO_RANKS: dict[str, object] = {
    "model": "micro.json", "topology": "dgx-h100", "num_gpus": 2, "stack": "stepcast-live",
    "plan": {"tp": 2, "micro_batch_size": 1}, "training": TRAINING}


class AbsentLibraries(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)
        (self.folder / "micro.json").write_text(json.dumps(MODEL))
        (self.folder / "two.json").write_text(json.dumps(TWO_RANKS))
        (self.folder / "module.so").symlink_to(BINARY.parent / "tests" / "libgpu_without_libraries.so")
        (self.folder / "components.tsv").write_text("".join(
            f"{name}\tleft out\t{name}'s reason\t{name}'s fix\n" for name in ("CUDA", "cuDNN", "NCCL")))

    def stepcast(self, code: int, arguments: str, **emulated: str) -> subprocess.CompletedProcess[str]:
        variables = {f"STEPCAST_EMULATED_{name}": value for name, value in {"GPUS": "2", **emulated}.items()}
        done = subprocess.run([BINARY, *arguments.split()], capture_output=True, text=True, cwd=self.folder,
                              env={**os.environ, **variables, "STEPCAST_CUDA_MODULE": str(self.folder / "module.so")})
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def test_without_nccl_ranks_train_through_the_host_and_say_so(self) -> None:
        command = "live two.json --steps 2 --json"
        without, chosen = self.stepcast(0, command), self.stepcast(0, command + " --through-host")
        self.assertEqual(without.stderr.count("NCCL's reason; NCCL's fix"), 1)
        self.assertEqual(json.loads(without.stdout)["losses"], json.loads(chosen.stdout)["losses"])
        self.assertEqual(json.loads(without.stdout)["exchange"], "host")
        # Neither of these two runs would have used NCCL.
        self.assertNotIn("NCCL", chosen.stderr + self.stepcast(0, command, GPUS="1").stderr)

    def test_without_nccl_a_comparison_is_refused(self) -> None:
        refused = self.stepcast(6, "live two.json --compare")
        self.assertRegex(refused.stderr, "NCCL's reason; NCCL's fix.*--through-host")
        self.assertEqual(refused.stdout, "")

    def test_without_cudnn_convolutions_are_refused(self) -> None:
        refused = self.stepcast(6, "live live-resnet-1 --device cuda --steps 1")
        self.assertIn("cuDNN's reason; cuDNN's fix", refused.stderr)
        self.assertEqual(refused.stdout, "")

    def test_without_cudnn_the_profiler_lists_what_it_cannot_time(self) -> None:
        resnet = {"model": "tiny-resnet", "topology": "dgx-h100", "num_gpus": 1, "plan": {"micro_batch_size": 1},
                  "stack": "stepcast-live", "training": {"global_batch_size": 1, "precision": "fp32"}}
        attention = TWO_RANKS | {"stack": "megatron-core", "training": TRAINING | {"precision": "bf16"}}
        for kernel, scenario in (("convolution", resnet), ("attention", attention)):
            (self.folder / "one.json").write_text(json.dumps(scenario))
            done = self.stepcast(0, f"profile --for one.json --as H100-SXM-80GB --rounds 2 -o {kernel}.json", DRY="1")
            self.assertRegex(done.stdout, f"not timed: .*{kernel}.* has no cuDNN; .*tools/quickstart --kernels")
            self.assertTrue((self.folder / f"{kernel}.json").exists())

    def test_without_a_module_both_commands_give_the_recorded_reason(self) -> None:
        (self.folder / "module.so").unlink()
        for command in ("live two.json", "profile --for two.json --device cuda -o profile.json"):
            self.assertIn("CUDA's reason; CUDA's fix", self.stepcast(6, command).stderr)
        (self.folder / "components.tsv").unlink()
        self.assertIn("tools/quickstart --kernels", self.stepcast(6, "live two.json").stderr)


if __name__ == "__main__":
    unittest.main()
