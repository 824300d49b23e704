"""Defines and runs the parts of tools/gpu_check. A part is a named list of commands.

A part is done when all its commands have exited with 0. The standard output of its last command is saved as PART.json
in the results folder (PART.txt if the output is not JSON), and the standard error of all its commands as PART.log. A
part that this machine or this build cannot run is skipped, and does not count as a failure.
"""
import contextlib
import dataclasses
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from gpu import gpu_machine, gpu_report

ROOT = Path(__file__).resolve().parents[2]
PROGRESS_SECONDS = 30
DOES_NOT_FIT = 4  # stepcast's exit code for a scenario that does not fit in memory
# The scenario that is profiled and then predicted. It fits in 10 GB.
PROFILED = "live-gpu-125m-recompute"
QUICK_ON_ONE_GPU = ("live-gpu-125m", PROFILED, "live-gpu-135m-llama")
# Small FP32 scenarios. The losses of each on GPUs must match the losses of TINY[0] on a CPU core.
TINY = ("live-tiny-1", "live-tiny-dp2", "live-tiny-tp2", "live-tiny-dp4")


@dataclasses.dataclass
class Part:
    name: str
    commands: list[list[str]]
    at_most: float  # the time limit in seconds
    needs: tuple[str, ...] = ("build",)
    document: bool = True
    # Metadata, such as the number of GPUs, that is saved in parts.json and used to evaluate the part's results.
    facts: dict[str, Any] = dataclasses.field(default_factory=dict)
    one_gpu: bool = True  # If True, only one GPU is visible to the commands, which is required when ranks share a GPU
    always: bool = False  # if True, the part runs even if an earlier run of gpu_check completed it
    compiles: bool = False
    # The part starts only if this many seconds of the time budget remain. The first part to run is exempt.
    worth: float = 5
    # Called before the commands; returns why the part cannot run on this machine or build, or "" if it can.
    why_skipped: Callable[[], str] = str
    # Returns why the build lacks an optional library that the part uses, or "" if nothing is missing.
    why_left_out: Callable[[], str] = str
    may_not_fit: bool = False  # if True, exceeding the GPU's memory counts as skipped instead of failed
    more: Callable[[], list[str]] = list  # called before the commands; returns arguments to append to the last command
    # Called after the commands succeed; raises ValueError with a reason to fail the part.
    check: Callable[[], None] | None = None
    undo: list[str] = dataclasses.field(default_factory=list)  # a command that runs after a failure
    # The name of a profile in the results folder to delete before the part runs; `stepcast profile` would otherwise
    # extend the existing file.
    profile: str = ""


@dataclasses.dataclass
class Outcome:
    state: str  # "done", "failed", "skipped", "not run"
    why: str = ""
    exit_code: int = 0
    seconds: float = 0


def build_parts(build: Path) -> list[Part]:
    """Returns the parts that compile stepcast and its GPU tests. An existing build folder is updated, and a new one is
    configured for this machine's GPUs."""
    configure = ["cmake", "-S", str(ROOT), "-B", str(build)]
    fresh = [] if (build / "CMakeCache.txt").exists() else [
        "-G", "Ninja", "-DCMAKE_BUILD_TYPE=Release", "-DCMAKE_UNITY_BUILD=ON", "-DSTEPCAST_TESTS=OFF",
        "-DCMAKE_CUDA_ARCHITECTURES=native"]
    install = f"{ROOT}/tools/install-packages"
    return [
        Part("build", [[install, "kernels"], [*configure, "-DSTEPCAST_KERNELS=ON", "-DSTEPCAST_CUDA=ON", *fresh],
                       ["cmake", "--build", str(build), "--target", "stepcast"]],
             3600, needs=(), document=False, always=True, compiles=True, check=lambda: require_cuda(build)),
        # If this part fails, `undo` turns the tests off again: without GoogleTest, they would break later builds.
        Part("build-tests", [[*configure, "-DSTEPCAST_TESTS=ON"],
                             ["cmake", "--build", str(build), "--target", "test_ops_gpu"]],
             1800, document=False, always=True, compiles=True, undo=[*configure, "-DSTEPCAST_TESTS=OFF"]),
    ]


def scenario_file(name: str) -> str:
    return str(ROOT / "scenarios" / f"{name}.json")


def read_scenario(name: str) -> dict[str, Any]:
    return json.loads(Path(scenario_file(name)).read_text(encoding="utf-8"))


def ranks_share_a_gpu(scenario: dict[str, Any]) -> bool:
    topology = json.loads((ROOT / "topologies" / f"{scenario['topology']}.json").read_text(encoding="utf-8"))
    return topology.get("ranks_per_gpu", 1) > 1


def live_part(name: str, build: Path, stepcast: str, arguments: list[str], facts: dict[str, Any]) -> Part:
    """Returns the part that runs `stepcast live` for a scenario on GPUs. If the build has no NCCL, the ranks
    communicate through host memory."""
    scenario = read_scenario(name)
    gpus = 1 if ranks_share_a_gpu(scenario) else scenario["num_gpus"]

    def why_skipped() -> str:
        visible = gpu_machine.visible_gpus()
        return f"it needs {gpus} GPUs, and this machine has {visible}" if gpus > max(visible, 1) else ""

    def why_no_nccl() -> str:
        return gpu_machine.why_left_out(build, "NCCL") if gpus > 1 else ""

    # Raise the stall timeout (--stand-still) to 60 s, because the first launch of a kernel may have to compile its PTX
    # or build a cuDNN plan.
    command = [stepcast, "live", scenario_file(name), "--device", "cuda", "--json", "--stand-still", "60", *arguments]
    return Part(name, [command], 600, one_gpu=gpus == 1, why_skipped=why_skipped, may_not_fit=True,
                why_left_out=why_no_nccl, more=lambda: ["--through-host"] if why_no_nccl() else [],
                facts={"gpus": gpus, "precision": scenario["training"]["precision"], **facts})


def tiny_parts(build: Path, stepcast: str) -> list[Part]:
    """Returns parts that train tiny models, to check within seconds that GPU and NCCL runs match a CPU run's losses."""
    steps = ["--steps", "5"]
    on_cpu = Part("cpu-losses", [[stepcast, "live", scenario_file(TINY[0]), "--device", "cpu", "--json", *steps]], 120)
    return [on_cpu, *(dataclasses.replace(live_part(name, build, stepcast, steps, {"references": [on_cpu.name]}),
                                          at_most=120, needs=("build", on_cpu.name)) for name in TINY)]


def compared_parts(build: Path, stepcast: str, quick: bool) -> list[Part]:
    """Returns a part that runs `stepcast live --compare` for each live-gpu scenario, single-GPU scenarios first."""
    scenarios = {path.stem: read_scenario(path.stem) for path in sorted((ROOT / "scenarios").glob("live-gpu-*.json"))}
    if quick:
        scenarios = {name: one for name, one in scenarios.items()
                     if name in QUICK_ON_ONE_GPU or (one["num_gpus"] > 1 and not ranks_share_a_gpu(one))}
    parts = []
    for name, scenario in sorted(scenarios.items(), key=lambda item: item[1]["num_gpus"]):
        facts = {"ranks": scenario["num_gpus"]}
        # Use the single-GPU scenarios with the same model and training settings as references for the losses. Initial
        # weights and batches do not depend on the parallelism plan, so the losses must match.
        references = [other for other, one in scenarios.items() if one["num_gpus"] == 1 and
                      (one["model"], one["training"]) == (scenario["model"], scenario["training"])]
        if references and scenario["num_gpus"] > 1:
            facts["references"] = references
        parts.append(live_part(name, build, stepcast, ["--compare", *(["--rounds", "3"] if quick else [])], facts))
    return parts


def prediction_parts(stepcast: str, results: Path) -> list[Part]:
    """Returns two parts: one profiles a scenario, and the other runs the `predict` command that the profiler prints."""
    def command() -> list[str]:
        return json.loads((results / "for-125m.json").read_text(encoding="utf-8"))["predict_command"][1:]

    return [Part("for-125m", [[stepcast, "profile", "--device", "cuda", "--for", scenario_file(PROFILED),
                               "--rounds", "4", "-o", str(results / "gpu-125m.json"), "--json"]], 180,
                 profile="gpu-125m.json"),
            Part("predict-125m", [[stepcast]], 60, needs=("build", "for-125m"), facts={"predicts": PROFILED},
                 more=lambda: [*command(), "--json"])]


def parts_of(programs: Path, build: Path, results: Path, python: str, profile_seconds: float,
             quick: bool) -> list[Part]:
    """Returns the parts in running order: quick checks that reveal a faulty GPU first, then the others by importance.
    `programs` is the folder of the executables, which is `build` unless they were built elsewhere. `python` is an
    interpreter that has PyTorch."""
    stepcast, root = str(programs / "stepcast"), str(ROOT)
    profile = [stepcast, "profile", "--device", "cuda"]
    compared = compared_parts(build, stepcast, quick)
    parts = [
        *build_parts(build),
        Part("tests", [[str(programs / "tests" / "test_ops_gpu"), "--gtest_brief=1",
                        f"--gtest_output=json:{results / 'tests.json'}"]], 300 if quick else 1200,
             needs=("build", "build-tests"), document=False, check=lambda: require_device(results),
             why_left_out=lambda: gpu_machine.why_left_out(build, "cuDNN")),
        *tiny_parts(build, stepcast),
        *prediction_parts(stepcast, results),
    ]
    if quick:
        return parts + [dataclasses.replace(part, at_most=180) for part in compared]
    parts += [
        Part("overlap", [[*profile[:2], "--overlap", "--stack", "megatron-lm", "-o", str(results / "gpu-stack.json"),
                          "--json"]], 300, one_gpu=False),
        Part("rates", [["cmake", "--build", str(build), "--target", "stepcast_cuda_kernels_bench"],
                       [str(programs / "tests" / "bench" / "stepcast_cuda_kernels_bench"),
                        f"--benchmark_out={results / 'rates.json'}", "--benchmark_out_format=json"]], 1200,
             needs=("build", "build-tests"), document=False,
             why_skipped=lambda: gpu_machine.why_left_out(build, "cuDNN"),
             more=lambda: ["--benchmark_filter=-fp8 into"] if gpu_machine.lacks_fp8() else []),
        Part("profile-1", [[*profile, "--budget", f"{profile_seconds:.0f}", "-o", str(results / "gpu-1.json"),
                            "--json"]], profile_seconds + 600),
        # --budget 40 lets the profiler start no new round of measurements after 40 s, so it ends in about a minute.
        Part("for-175b", [[*profile, "--for", scenario_file("gpt3-175b-1024xa100"), "--budget", "40",
                           "-o", str(results / "for-175b-profile.json"), "--json"]], 300,
             profile="for-175b-profile.json"),
        *compared,
    ]
    for part in compared:
        if part.facts["ranks"] == 1:
            parts.append(Part(part.name.replace("live-", "pytorch-", 1),
                              [[python, f"{root}/tools/pytorch_step.py", scenario_file(part.name), "--device", "cuda",
                                "--stepcast", stepcast, "--json"]], 600, needs=("build", part.name)))
    parts += [
        Part("profile-2", [[*profile, "--budget", f"{profile_seconds:.0f}", "-o", str(results / "gpu-2.json"),
                            "--json"]], profile_seconds + 600),
        Part("agreement", [[sys.executable, f"{root}/tools/compare_profiles.py", str(results / "gpu-1.json"),
                            str(results / "gpu-2.json"), "--json"]], 60, needs=("profile-1", "profile-2")),
    ]
    return parts


# With prebuilt programs, the parts in BUILT_FIRST run first, in this order, since a machine may be available for only
# half an hour. The values are typical durations in seconds. BUILT_AT_MOST keeps every part under ten minutes; a profile
# that is interrupted resumes in the next run.
BUILT_FIRST = {"tests": 60, "live-gpu-125m": 60, "profile-1": 120, "rates": 200}
BUILT_AT_MOST = 530


def built_parts(parts: list[Part]) -> list[Part]:
    """Returns `parts` adapted for prebuilt executables. Removes the build commands, adds --quick to the profiling
    commands, and moves the parts named in BUILT_FIRST to the front."""
    taken, compiling = [], [part.name for part in parts if part.compiles]
    for part in parts:
        if part.compiles:
            continue
        commands = [command + ["--quick"] if part.name.startswith("profile-") else command
                    for command in part.commands if command[0] != "cmake"]
        taken.append(dataclasses.replace(part, commands=commands, at_most=min(part.at_most, BUILT_AT_MOST),
                                         needs=tuple(name for name in part.needs if name not in compiling),
                                         worth=BUILT_FIRST.get(part.name, 60)))
    first = list(BUILT_FIRST)
    return sorted(taken, key=lambda part: first.index(part.name) if part.name in first else len(first))


def require_cuda(build: Path) -> None:
    if not (build / "libstepcast_cuda.so").exists():
        raise ValueError(gpu_machine.why_left_out(build, "CUDA") or "CMake left CUDA out; build.txt says why")


def require_device(results: Path) -> None:
    if why := gpu_report.why_no_device(results):
        raise ValueError(why)


def is_outdated(part: Part, entry: dict[str, Any], results: Path) -> bool:
    """Returns whether a part that is done should run again: it ran out of time, other programs disturbed it, or a
    library that it lacked has been added. `entry` is its record in parts.json."""
    document = gpu_report.read_object(results / f"{part.name}.json")
    return (document.get("complete") is False or document.get("comparison", {}).get("measurable") is False
            or ("left_out" in entry and not part.why_left_out()))


def environment(one_gpu: bool) -> dict[str, str]:
    """Returns the environment of a part's commands. Adds the default CUDA folder to PATH if it has nvcc."""
    variables = dict(os.environ)
    variables.pop("NCCL_DEBUG", None)  # NCCL would write its messages into the JSON on standard output.
    if one_gpu:  # Keep the first of the GPUs that the user or a scheduler has made visible.
        variables["CUDA_VISIBLE_DEVICES"] = variables.get("CUDA_VISIBLE_DEVICES", "0").split(",")[0]
    usual = "/usr/local/cuda/bin"
    if os.path.exists(f"{usual}/nvcc") and usual not in variables.get("PATH", "").split(":"):
        variables["PATH"] = variables.get("PATH", "") + ":" + usual
    return variables


def end(process: subprocess.Popen[bytes]) -> int:
    """Sends SIGINT to the process group, so that a running profiler saves its timings, and SIGKILL if the process is
    still running after 30 s. Returns the exit code."""
    for number in (signal.SIGINT, signal.SIGKILL):
        try:
            os.killpg(process.pid, number)
        except ProcessLookupError:
            pass
        try:
            return process.wait(timeout=30)
        except subprocess.TimeoutExpired:
            continue
    return process.wait()


def last_line(log: Path) -> str:
    lines = [line.strip() for line in log.read_text(encoding="utf-8", errors="replace").splitlines() if line.strip()]
    return lines[-1] if lines else ""


def wait_with_progress(process: subprocess.Popen[bytes], seconds: float, out: Path, log: Path) -> int:
    """Waits for the process and returns its exit code, periodically printing its latest line of output. Raises
    subprocess.TimeoutExpired after `seconds`."""
    begin = time.monotonic()
    while (left := begin + seconds - time.monotonic()) > PROGRESS_SECONDS:
        with contextlib.suppress(subprocess.TimeoutExpired):
            return process.wait(timeout=PROGRESS_SECONDS)
        print(f"   {time.monotonic() - begin:.0f} s: {(last_line(out) or last_line(log))[:100]}", flush=True)
    return process.wait(timeout=left)


def run_command(command: list[str], out: Path, log: Path, seconds: float, variables: dict[str, str]) -> tuple[int, str]:
    """Runs a command, and returns its exit code and an error message. The message is empty unless the command timed out
    or could not start. Ctrl-C is forwarded to the command."""
    process = None
    with open(out, "wb") as output, open(log, "ab") as errors:
        try:
            process = subprocess.Popen(command, stdout=output, stderr=errors, stdin=subprocess.DEVNULL, cwd=ROOT,
                                       env=variables, start_new_session=True)
            return wait_with_progress(process, max(seconds, 0.1), out, log), ""
        except OSError as error:
            return 127, f"{command[0]}: {error.strerror}"
        except subprocess.TimeoutExpired:
            assert process is not None
            end(process)
            return 124, f"it was ended after {seconds:.0f} s"
        except KeyboardInterrupt:
            if process:
                end(process)
            raise


def run_part(part: Part, results: Path, seconds: float) -> Outcome:
    """Runs the part's commands with a time limit of `seconds`. On KeyboardInterrupt, stops the running command and
    re-raises the exception."""
    begin, log = time.monotonic(), results / f"{part.name}.log"
    log.write_bytes(b"")
    last = results / (part.name + (".json" if part.document else ".txt"))

    def spent() -> float:
        return time.monotonic() - begin

    try:
        if why := part.why_skipped():
            return Outcome("skipped", why)
        commands = [*part.commands[:-1], part.commands[-1] + part.more()]
        out = results / f"{part.name}.unfinished"
        for index, command in enumerate(commands):
            is_last = index + 1 == len(commands)
            code, why = run_command(command, out, log, seconds - spent(), environment(part.one_gpu))
            if code != 0:
                os.replace(out, results / f"{part.name}.txt")
                said = last_line(log) or last_line(results / f"{part.name}.txt")
                if part.undo:
                    gpu_machine.output_of(part.undo)
                if part.may_not_fit and code == DOES_NOT_FIT:
                    return Outcome("skipped", said, code, spent())
                return Outcome("failed", why or f"exit code {code}: {said}", code, spent())
            os.replace(out, last if is_last else results / f"{part.name}.txt")
        if part.check:
            part.check()
    except (KeyError, OSError, ValueError) as error:
        return Outcome("failed", str(error), 0, spent())
    return Outcome("done", "", 0, spent())
