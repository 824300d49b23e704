"""`stepcast capture` with the launchers and the libraries that people use."""
import json
import pathlib
import subprocess

from captures import FOLDER, GPT, PARAMETERS, PYTHON, InAFolder, environment, main, release_of, stepcast
from sweeps import SampledTests

SHELL_SCRIPT = f"""set -e
LAYERS=$(python -c "print(2)")
python prepare.py > prepared
cat prepared
export PYTHONPATH=/nowhere LD_PRELOAD=libm.so.6
torchrun --nnodes 2 --nproc-per-node 8 --rdzv-endpoint node1:29500 {GPT} --layers $LAYERS
echo uploaded
"""
FORKING_SCRIPT = """import os, runpy, torch.multiprocessing as mp
def run(rank):
    os.environ.update(RANK=str(rank), WORLD_SIZE="2")
    runpy.run_path("train.py", run_name="__main__")
processes = [mp.get_context("spawn").Process(target=run, args=(rank,)) for rank in range(2)]
for process in processes: process.start()
for process in processes: process.join()
"""
EXTENSION = """#include <Python.h>
static PyObject* scale(PyObject* module, PyObject* x) { return Py_NewRef(x); }
static PyMethodDef methods[] = {{"scale", scale, METH_O}, {0}};
static PyModuleDef definition = {PyModuleDef_HEAD_INIT, "my_kernels", 0, -1, methods};
PyMODINIT_FUNC PyInit_my_kernels(void) { return PyModule_Create(&definition); }
"""
STAND_IN = """from stepcast_capture.stand_in import launch
def scale(x):
    launch("scale", [x], [x])
    return x
"""
NVML_QUERIES = """from ctypes import *
from pynvml import nvmlLib as nvml
handle, name, count, index = POINTER(c_int)(), create_string_buffer(96), c_uint(), c_uint()
assert not any([nvml.nvmlInitWithFlags(0), nvml.nvmlDeviceGetHandleByIndex_v2(c_uint(2), byref(handle)),
                nvml.nvmlDeviceGetName(handle, name, c_uint(96)), nvml.nvmlDeviceGetCount_v2(byref(count)),
                nvml.nvmlDeviceGetIndex(handle, byref(index))])
print(name.value.decode().upper(), count.value, index.value, nvml.nvmlDeviceGetSerial(handle, name, c_uint(96)))
"""
DEEPSPEED_RUNNER = """from types import SimpleNamespace
main = None
def parse_args(args):
    return SimpleNamespace(hostfile="", include="", exclude="", num_nodes=3, num_gpus=-1, no_local_rank=True,
                           module=False, no_python=False, user_script="size.py", user_args=[])
def fetch_hostfile(file):
    return {"a": 8, "b": 4}
def parse_inclusion_exclusion(hosts, include, exclude):
    return {host: range(slots) for host, slots in hosts.items()}
"""
PACKAGES = "apex,bitsandbytes,flash_attn,xformers"
ADVICE = """from megatron.layers import build
from stepcast_capture.stand_in import advice_for
for code in ("import transformer_engine.pytorch", "build()", "build(1)", "(lambda f: f())(None)"):
    try:
        exec(code)
    except Exception as error:
        print("--transformer-impl local" in advice_for(error))
"""


class Launchers(InAFolder):
    def test_a_shell_script_runs_up_to_its_training_and_no_further(self) -> None:
        (self.folder / "prepare.py").write_text("print('tokens')")
        (self.folder / "run.sh").write_text(SHELL_SCRIPT)
        capture = self.capture("run.sh", 0)
        self.assertEqual((capture.report["plan_text"], capture.sent("all_reduce")), ("dp 16", 4 * PARAMETERS))
        self.assertIn("\ntokens\n", capture.done.stderr)
        self.assertNotIn("uploaded", capture.done.stderr)

    def test_gpus_replaces_the_count_of_a_launcher(self) -> None:
        capture = self.capture(f"accelerate launch --multi_gpu --num_processes 4 {GPT}", 32)
        self.assertEqual(capture.report["plan_text"], "dp 32")
        self.assertIn("would start 4 ranks, and --gpus makes them 32", capture.done.stderr)

    def test_the_module_of_accelerate_uses_every_visible_gpu(self) -> None:
        (self.folder / "size.py").write_text("import os; print('ranks', os.environ['WORLD_SIZE'])")
        capture = self.capture("python -m accelerate.commands.accelerate_cli launch size.py", 0)
        self.assertIn("ranks 8", capture.done.stderr)

    def test_launchers_count_the_visible_gpus_and_the_slots_of_each_host(self) -> None:
        (self.folder / "size.py").write_text("import os; print('ranks', os.environ['WORLD_SIZE'])")
        (self.folder / "deepspeed/launcher").mkdir(parents=True)
        (self.folder / "deepspeed/__init__.py").touch()
        (self.folder / "deepspeed/launcher/runner.py").write_text(DEEPSPEED_RUNNER)
        for command in ("CUDA_VISIBLE_DEVICES=4,5,6 torchrun --nnode=4 --nproc-p gpu size.py",
                        "python -m deepspeed.launcher.runner"):
            self.assertIn("\nranks 12\n", self.capture(command, 0).done.stderr)

    def test_a_script_starts_its_own_processes(self) -> None:
        (self.folder / "forking.py").write_text(FORKING_SCRIPT)
        self.assertEqual(self.capture(GPT.replace("train", "forking"), 0).report["plan_text"], "dp 2")

    def test_spawn_without_join_returns_a_context(self) -> None:
        (self.folder / "joining.py").write_text(
            "import torch.multiprocessing as mp\n"
            "context = mp.spawn(print, ('ran',), 2, False)\n"
            "print(context.join(timeout=1), context.pids(), mp.start_processes(abs, join=False).join(),\n"
            "      mp.spawn(abs))\n")
        self.assertIn("\n0 ran\nTrue [] True None\n", self.capture("joining.py", 2).done.stderr)


class Offload(InAFolder):
    def test_host_tensors_and_the_update_on_the_cpu_are_counted(self) -> None:
        # The weight, its gradient and two moments have 1 MiB each. Adam reads all four, and writes three.
        capture = self.capture("offloading.py", 1)
        self.assertEqual(capture.report["stages"][0]["host_memory_parts"]["tensors_bytes"], 4 << 20)
        self.assertAlmostEqual(json.loads(" ".join(next(line for line in capture.lines if line[0] == "rank")[1:]))
                               ["cpu_optimizer_bytes"] / (7 << 20), 1, delta=0.001)

    def test_the_offload_of_fsdp1_is_refused(self) -> None:
        (self.folder / "fsdp1.py").write_text(
            "from torch.distributed import fsdp\n"
            "fsdp.FullyShardedDataParallel(None, cpu_offload=fsdp.CPUOffload(True))\n")
        self.assert_refused(self.capture("fsdp1.py", 1), 6, "fsdp1.py:2: capture does not support FSDP1's cpu_offload")


class Driver(InAFolder):
    def test_nvml_describes_the_simulated_gpu(self) -> None:
        (self.folder / "pynvml.py").write_text("nvmlLib = None\n")
        (self.folder / "asking.py").write_text(NVML_QUERIES)
        self.assertRegex(self.capture("asking.py", 4).done.stderr, r"\nNVIDIA \S*H100.* 4 2 3\n")


class Compiler(InAFolder):
    def test_cxx_may_have_arguments(self) -> None:
        done = stepcast(self.folder, "capture", "--topology", "h100", "-o", "run.json", "--", PYTHON, "-c",
                        "import torch", CXX="env false", XDG_CACHE_HOME=str(self.folder / "cache"))
        if "compil" in done.stderr:  # PyTorch's CUDA build needs no compiler.
            self.assertIn("env false cannot compile", done.stderr)


class Attention(InAFolder):
    def test_sdpa_chooses_and_pads_as_pytorch_does(self) -> None:
        capture = self.capture("attention.py", 1, "--topology", "rtx5090-1")
        self.assertEqual(capture.warnings, [])
        operators = dict(capture.operators())
        # The rows of the mask are padded from 100 to 104 elements, and FlashAttention's heads from 60 to 64.
        self.assertIn(":2x4x50x64:", operators["aten._scaled_dot_product_flash_attention"][0])
        self.assertIn(":100x104:", capture.text)
        self.assertIn("aten._scaled_dot_product_efficient_attention", operators)
        self.assertIn("aten._scaled_dot_product_cudnn_attention", operators)


class StandIns(InAFolder):
    def test_flash_attention_liger_and_apex(self) -> None:
        capture = self.capture("libraries.py flash_attn", 1, "--with", "flash_attn,liger_kernel,apex")
        self.assertEqual(capture.warnings, [])
        operators = capture.operators()
        # The 768 real tokens have as many scores as sequences of (512^2 + 256^2) / 768 tokens.
        attention = next(words for name, words in operators if name == "aten._flash_attention_forward")
        self.assertIn(":768x4x64:", attention[0])
        self.assertIn("max_q=427", attention)
        self.assertNotIn(":1024x8192:", capture.text)  # The logits of all tokens never exist.
        self.assertEqual([name for name, _ in operators].count("stand_in.liger.rms_norm"), 5)
        self.assertIn("stand_in.apex.optimizer_update", dict(operators))

    def test_liger_patches_and_returns_what_the_package_does(self) -> None:
        if release_of("transformers") < (5, 5):
            self.skipTest("needs the models of Transformers 5.5")
        self.assertIn("\nall checks passed\n", "\n" + self.capture("liger.py", 1, "--with", "liger_kernel").done.stderr)

    def test_calls_state_and_submodules_are_those_of_the_packages(self) -> None:
        capture = self.capture("stand_ins.py state", 1, "--with", PACKAGES)
        self.assertEqual(capture.warnings, [])
        names = [name for name, _ in capture.operators()]
        for name, count in {"stand_in.flash_attn.rotary": 4, "stand_in.flash_attn.norm_backward": 2,
                            "stand_in.flash_attn.cross_entropy_backward": 1, "aten._flash_attention_backward": 3,
                            "aten._scaled_dot_product_efficient_attention": 1}.items():
            self.assertEqual(names.count(name), count, name)
        # Apex's Adam has two moments in fp32 for weights in bf16.
        report = capture.report
        self.assertAlmostEqual(report["stages"][0]["at_peak"]["optimizer_state_bytes"], 8 * report["parameters"],
                               delta=20_000)

    def test_arguments_are_followed_or_cause_a_warning(self) -> None:
        self.assertIn("\nall checks passed\n", self.capture("stand_in_arguments.py", 1, "--with", PACKAGES).done.stderr)

    def test_what_a_stand_in_lacks_is_named(self) -> None:
        self.assert_refused(self.capture("stand_ins.py uncovered", 1, "--with", PACKAGES), 6,
                            "flash_attn.ops.fused_dense.FusedDense has no stand-in")
        [warning] = self.capture("stand_ins.py unknown", 1, "--with", PACKAGES).warnings
        self.assertRegex(warning, r"stand_ins.py:\d+: flash_attn.flash_attn_interface.flash_attn_unpadded_func has no")

    def test_the_child_of_a_fork_server_has_the_stand_ins(self) -> None:
        self.assertEqual(self.capture("stand_ins.py child", 1, "--with", PACKAGES).warnings, [])

    def test_transformer_engine_gets_advice(self) -> None:
        (self.folder / "megatron").mkdir()
        (self.folder / "megatron/layers.py").write_text("def build(layer=None): layer()")
        done = subprocess.run([PYTHON, "-B", "-c", ADVICE], cwd=self.folder, capture_output=True, text=True,
                              env=environment(PYTHONPATH=str(FOLDER.parents[1] / "tools/python")))
        self.assertEqual(done.stdout.split(), ["True", "True", "False", "False"], done.stderr)

    def test_qlora_finds_its_stand_in_by_itself(self) -> None:
        report = self.capture("libraries.py bitsandbytes", 1).report
        self.assertEqual(report["capture"]["stand_ins"], "bitsandbytes")
        quantized, others, adapters = 2 * (4 * 256 * 256 + 3 * 256 * 1024), 2 * 8192 * 256 + 5 * 256, 4 * 16 * 256
        self.assertEqual(report["parameters"], quantized + others + adapters)
        # A weight has four bits, and 64 share a scale in fp32. An adapter has two moments of a byte, with scales,
        # and all adapters share two tables of 256 floats.
        resident = report["stages"][0]["at_peak"]
        weights = quantized * 9 / 16 + 2 * others + 4 * adapters
        self.assertAlmostEqual(resident["parameters_bytes"], weights, delta=20_000)
        self.assertEqual(resident["optimizer_state_bytes"], 2 * adapters + 8 * 512 + 2 * 1024)

    def test_8_bit_weights_have_a_byte_each_and_integer_gemms(self) -> None:
        capture = self.capture("libraries.py int8", 1, "--with", "bitsandbytes")
        self.assertEqual(capture.warnings, [])
        quantized, others, adapters = 2 * (4 * 256 * 256 + 3 * 256 * 1024), 2 * 8192 * 256 + 5 * 256, 4 * 16 * 256
        self.assertEqual(capture.report["parameters"], quantized + others + adapters)
        self.assertEqual(capture.gemm_flops("aten._int_mm"), 2 * quantized * 1024)
        rows = 2 * (5 * 256 + 2 * 1024)  # Each has a scale in fp32.
        self.assertAlmostEqual(capture.report["stages"][0]["at_peak"]["parameters_bytes"],
                               quantized + 4 * rows + 2 * others + 4 * adapters, delta=20_000)

    def test_a_missing_package_is_named_and_a_user_adds_its_stand_in(self) -> None:
        self.assert_refused(self.capture("extension.py", 1), 3, "If my_kernels is a package of GPU kernels", "--with")
        (self.folder / "mine").mkdir()
        (self.folder / "mine/my_kernels.py").write_text(STAND_IN)
        operators = dict(self.capture("extension.py", 1, "--with", "mine/my_kernels.py,xformers").operators())
        self.assertIn("stand_in.scale", operators)
        self.assertIn("max_q=220", operators["aten._flash_attention_backward"])  # (2 x 300^2 + 4 x 100^2) / 1000

    def test_a_stand_in_has_its_version_in_any_spelling(self) -> None:
        (self.folder / "My_Kernels.py").write_text("__version__ = '2.5'\n")
        (self.folder / "asking.py").write_text("from importlib.metadata import version\nprint(version('my-kernels'))\n")
        self.assertIn("\n2.5\n", self.capture("asking.py", 1, "--with", "My_Kernels.py").done.stderr)

    def test_an_error_that_is_its_own_cause_is_reported(self) -> None:
        (self.folder / "failing.py").write_text("error = ValueError('no data')\nraise error from error\n")
        self.assertIn("rank 0 failed: ValueError: no data", self.capture("failing.py", 1).done.stderr)

    def test_a_compiled_extension_is_named(self) -> None:
        prefix = pathlib.Path(PYTHON).parents[1]
        (self.folder / "my_kernels.c").write_text(EXTENSION)
        subprocess.run(["cc", "-shared", "-fPIC", f"-I{next(prefix.glob('include/python3*'))}", "my_kernels.c", "-o",
                        "my_kernels.so", f"-L{prefix}/lib", "-Wl,--no-as-needed", "-lc10"], cwd=self.folder, check=True)
        self.assert_refused(self.capture("extension.py", 1, "--with", "xformers"), 6,
                            "extension.py:10: the compiled extension my_kernels.scale has no stand-in")


if __name__ == "__main__":
    main(SampledTests())
