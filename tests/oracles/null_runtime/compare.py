"""Usage: $(tools/install-pytorch-cuda) tests/oracles/null_runtime/compare.py [STEPCAST [SCRIPT...]]

Compares the records of the scripts in scripts/ with what PyTorch's CUDA build does on the null runtime. It fails if
the operators differ in a way that EXPLAINED does not list, or if the peak memory differs by more than 1 %. STEPCAST is
the program under test, build/stepcast by default, and a SCRIPT is a name such as gpt. It needs a C++ compiler and nm.
"""
import collections
import difflib
import gzip
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
from typing import Any

FOLDER = pathlib.Path(__file__).resolve().parent
PREFIX = pathlib.Path(sys.prefix)
MEMORY_TOLERANCE = 0.01
MIB = 1 << 20
CONTEXT_BYTES = 1.5e9  # stepcast's reserved memory includes the CUDA context, and PyTorch's does not.
A100, H100 = ("dgx-a100-80g", 80), ("dgx-h100", 90)  # a topology, and the compute capability of its GPU
# From Hopper on, SDPA builds a cuDNN graph, which the null runtime does not support.
GPU_OF_SCRIPT = {"gpt": A100, "resnet": H100, "convnext": A100, "t5": H100, "llama": A100, "bert": A100}
# A difference is an operator that only PyTorch runs ("-"), or that only the record has ("+").
EXPLAINED = {
    r"- scalar_to_host": "item() copies a few bytes, and the record has only its wait",
    r"(- aten\.scalar_tensor|\+ aten\.zeros) \w+:": "SDPA fills a scalar for a Boolean mask, by another operator",
}
# T5 has separate decoder tokens, so capture warns that the token count is uncertain. Any other warning is a failure.
EXPECTED_WARNING = {"t5": "uncertain_tokens"}
# A record has these operators for their allocations, and stepcast gives them no time.
WITHOUT_KERNEL = re.compile(r"aten\.(empty|new_empty|resize_|set_|detach)")
IMPORTED = re.compile(r"\b(?:__cuda|cuda|cublas|cudnn)[A-Z]\w*")
LAUNCHING = re.compile(r"cudaLaunch\w*Kernel|cudaMemset|cublas\w*([Gg]emm|[Gg]emv|Matmul$)|cudnnBackendExecute|"
                       r"cudnnBatchNormalization|cuLaunch")
# Triton compiles its launchers at run time, so no library lists these imports.
IMPORTED_BY_TRITON = """cuCtxGetDevice cuCtxGetLimit cuCtxSetCurrent cuCtxSetLimit cuDeviceGet cuDevicePrimaryCtxRetain
    cuFuncSetAttribute cuFuncSetCacheConfig cuGetErrorString cuLaunchKernel cuLaunchKernelEx cuModuleGetFunction
    cuModuleLoad cuModuleLoadData cuPointerGetAttribute""".split()


def run(*command: Any, **variables: str) -> str:
    """Returns the output of a command, and ends the comparison with its errors if it fails."""
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True,
                          env={**os.environ, "HF_HUB_OFFLINE": "1", "OMP_NUM_THREADS": "1", **variables})
    if done.returncode:
        sys.exit(f"{done.stderr}\n{' '.join(map(str, command[:4]))} failed with exit code {done.returncode}")
    return done.stdout


def build_runtime(folder: pathlib.Path) -> pathlib.Path:
    """Builds the null runtime under the driver's name, so that PyTorch never loads a real driver."""
    compiler, compiled, library = os.environ.get("CXX", "c++"), folder / "null_runtime.o", folder / "libcuda.so.1"
    run(compiler, "-std=c++20", "-O1", "-fPIC", "-Wall", "-Werror", "-isystem", PREFIX / "targets/x86_64-linux/include",
        "-c", FOLDER / "null_runtime.cpp", "-o", compiled)
    importers = [PREFIX / "lib" / f"lib{name}.so" for name in ("c10_cuda", "torch_cuda", "torch_python")]
    missing = set(IMPORTED.findall(run("nm", "--dynamic", "--undefined-only", *importers)))
    missing -= set(IMPORTED.findall(run("nm", "--defined-only", compiled)))
    missing.update(IMPORTED_BY_TRITON)
    aliases = [f"-Wl,--defsym,{name}={'null_launch' if LAUNCHING.match(name) else 'null_success'}" for name in missing]
    run(compiler, "-shared", compiled, "-o", library, f"-Wl,-soname,{library.name}", *sorted(aliases))
    return library


def recorded_tensor(word: str) -> str:
    _, dtype, shape, _, *layout = word.split(":")
    return f"{dtype}:{shape}" + (":strided" if layout else "")


def recorded_operators(record: pathlib.Path) -> list[str]:
    """Returns the predicted step as observe.py writes it: each name with its inputs, or else with its outputs."""
    lines = [line.split() for line in gzip.decompress(record.read_bytes()).decode().splitlines()]
    texts = ["", *(line[1] for line in lines if line[0] == "text")]
    begin = lines.index(["predicted"])
    operators = []
    for kind, *words in lines[begin:lines.index(["step"], begin)]:
        if kind == "sync":
            operators.append(kind)
        elif kind == "op" and not WITHOUT_KERNEL.match(name := texts[int(words[0])]):
            arrow = words.index(">")
            tensors = words[4:arrow] or [word for word in words[arrow + 1:] if "=" not in word]
            is_transfer = name in ("host_to_device", "device_to_host")
            operators.append(name if is_transfer else " ".join([name, *map(recorded_tensor, tensors)]))
    return operators


def differences(real: list[str], recorded: list[str]) -> collections.Counter[str]:
    """Counts the operators that an alignment of the two sequences leaves over, so a change of order counts too."""
    found: collections.Counter[str] = collections.Counter()
    matcher = difflib.SequenceMatcher(None, real, recorded, autojunk=False)
    for tag, real_begin, real_end, begin, end in matcher.get_opcodes():
        if tag != "equal":
            found.update(f"- {operator}" for operator in real[real_begin:real_end])
            found.update(f"+ {operator}" for operator in recorded[begin:end])
    return found


def compare(name: str, stepcast: str, runtime: pathlib.Path, folder: pathlib.Path) -> bool:
    """Prints the figures of one script, and returns whether its record agrees with PyTorch."""
    script, (topology, capability) = FOLDER / "scripts" / f"{name}.py", GPU_OF_SCRIPT[name]
    run(sys.executable, FOLDER / "observe.py", script, folder / "observed.json", LD_PRELOAD=str(runtime),
        NULL_RUNTIME_CAPABILITY=str(capability))
    real = json.loads((folder / "observed.json").read_text())
    report = json.loads(run(stepcast, "capture", "--topology", topology, "--gpus", 1, "--json", "-o",
                            folder / f"{name}.json", "--", sys.executable, script))
    recorded = recorded_operators(folder / f"{name}.capture.gz")

    peak, reserved = report["peak_memory_bytes"], report["reserved_memory_bytes"] - CONTEXT_BYTES
    error = peak / real["allocated_bytes"] - 1
    print(f"{name:10}{len(recorded):6}{len(real['operators']):8}{peak / MIB:10.1f}{real['allocated_bytes'] / MIB:8.1f}"
          f"{100 * error:+7.2f} %{reserved / MIB:10.0f}{real['reserved_bytes'] / MIB:8.0f}")
    expected = [note["text"] for note in report["coded_notes"] if note["code"] == EXPECTED_WARNING.get(name)]
    failures = [f"warning: {warning}" for warning in report["warnings"] if warning not in expected]
    if abs(error) > MEMORY_TOLERANCE:
        failures.append(f"the peak memory differs by more than {100 * MEMORY_TOLERANCE:.0f} %")
    if real["launches"] != real["plain_launches"]:
        failures.append(f"the observed step has {real['launches']} launches, and a plain one {real['plain_launches']}")
    for difference, count in differences(real["operators"], recorded).items():
        if reasons := [reason for pattern, reason in EXPLAINED.items() if re.fullmatch(pattern, difference)]:
            print(f"    {count} x {difference}: {reasons[0]}")
        else:
            failures.append(f"{count} x {difference}")
    for failure in failures:
        print(f"    FAILED: {failure}")
    sys.stdout.flush()
    return not failures


def main(stepcast: str = str(FOLDER.parents[2] / "build/stepcast"), *names: str) -> None:
    if stepcast.startswith("-") or not set(names) <= set(GPU_OF_SCRIPT):
        sys.exit(f"{__doc__}The scripts are {', '.join(GPU_OF_SCRIPT)}.")
    if not (PREFIX / "lib/libtorch_cuda.so").exists():
        sys.exit(f"{sys.executable} lacks PyTorch's CUDA build; use the Python that tools/install-pytorch-cuda prints")
    with tempfile.TemporaryDirectory() as temporary:
        folder = pathlib.Path(temporary)
        runtime = build_runtime(folder)
        print(f"{'':10}{'operators':>14}{'peak, MiB':>18}{'reserved, MiB':>27}")
        print("script    record PyTorch    record PyTorch    error    record PyTorch")
        failed = [name for name in names or GPU_OF_SCRIPT if not compare(name, stepcast, runtime, folder)]
    if failed:
        sys.exit(f"the records of {', '.join(failed)} differ from PyTorch")


if __name__ == "__main__":
    main(*sys.argv[1:])
