"""The flow of tools/gpu_check, in a copy of the tree, with programs of our own for all that it runs: no GPU, no build.

STEPCAST_BINARY, the real program, checks the profile that is kept. gpu_check_emulated_test.py runs all of stepcast.
"""
import json
import os
import pathlib
import re
import runpy
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest

sys.dont_write_bytecode = True
ROOT = pathlib.Path(__file__).resolve().parents[2]

STEPCAST = os.environ.get("STEPCAST_BINARY", str(ROOT / "build" / "stepcast"))
KERNEL_TESTS = pathlib.Path(STEPCAST).parent / "tests" / "test_ops"  # on the emulated GPU
PROFILE = {"name": "gpu-1", "device": "H200-SXM-141GB", "condition": "sustained",
           "gemm": {"bf16": {"efficiency": 0.8, "memory_efficiency": 0.8}}, "memory": {"efficiency": 0.8},
           "points": [{"kernel": "gemm_forward", "dtype": "bf16", "dims": [4096, 4096, 4096], "time": "200 us"}]}
BUILD = ["build"] * 2 + ["build-tests"] * 2  # Each configures and compiles.

# Whatever its name, it says what a part of that name would; FAKE (JSON) says otherwise: {"part": [exit code, stderr]},
# or {"part": "hang"}.
FAKE = """#!{python} -SE
import json, os, pathlib, sys, time
sys.path.insert(0, {tests!r})
import gpu_results
log = open({log!r}, "a")
name, arguments = pathlib.Path(sys.argv[0]).name, sys.argv[1:]
after = lambda option: arguments[arguments.index(option) + 1]
if name == "ldd":
    print("\tlibsimgrid.so => /lib/libsimgrid.so (0x1)")
    if os.environ.get("FAKE_CUDA"): print("\tlibcudnn.so.9 => not found")
    sys.exit()
if arguments == ["--version"]: print("stepcast 9.9"); sys.exit()
if name == "python" and arguments[0] == "-c": sys.exit()
documents, out = gpu_results.documents(), None
if name == "cmake":
    part = "build-tests" if "-DSTEPCAST_TESTS=ON" in arguments or "test_ops_gpu" in arguments else "build"
    if "-B" in arguments and not os.environ.get("FAKE_NO_CUDA"): pathlib.Path(after("-B"), "libstepcast_cuda.so").touch()
elif name == "test_ops_gpu": part, out = "tests", arguments[-1].split("json:")[1]
elif name == "stepcast_cuda_kernels_bench": part, out = "rates", arguments[0].split("=")[1]
elif name == "python": part = pathlib.Path(arguments[1]).stem.replace("live-", "pytorch-")
elif arguments[0] == "check": os.execv({stepcast!r}, ["stepcast", *arguments])
elif arguments[0] == "predict": part = "predict-125m"
elif arguments[0] == "live" and "cpu" in arguments: part = "cpu-losses"
elif arguments[0] == "live": part = pathlib.Path(arguments[1]).stem
elif "--overlap" in arguments: part = "overlap"
elif "--for" in arguments: part = "for-175b" if "175b" in after("--for") else "for-125m"
else:
    part = "profile-" + after("-o")[-6]
    if not pathlib.Path(after("-o")).exists(): pathlib.Path(after("-o")).write_text({profile!r})
print(part, os.environ.get("CUDA_VISIBLE_DEVICES", "all"), *arguments, file=log, flush=True)
what = json.loads(os.environ.get("FAKE", "{{}}")).get(part)
if what == "hang":
    try: time.sleep(60)
    except KeyboardInterrupt: sys.exit(9)
if what: print(what[1], file=sys.stderr); sys.exit(what[0])
torch = dict(torch="2.5.0", step_time_median_s=0.035, model_flops_per_step=gpu_results.FLOPS)
document = documents.get(part) or (torch if part.startswith("pytorch") else gpu_results.live())
if part.startswith("profile"): document = gpu_results.profile()
text = json.dumps(document)
pathlib.Path(out).write_text(text) if out else print(text)
"""
# These run many times, so they are not Python.
SCRIPTS = {
    "bin/nvidia-smi": 'line=${FAKE_GPU-NVIDIA H200, GPU-1}; case $1 in *=compute_cap) line=${FAKE_CAPABILITY-9.0}; '
                      'esac; for _ in $(seq "${FAKE_GPUS-1}"); do echo "$line"; done',
    "bin/git": "exit 1", "tools/install-packages": "exit 0"}


class Fakes(unittest.TestCase):
    """A copy of the tree, and programs that say what real ones would."""

    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = pathlib.Path(folder.name) / "stepcast"
        for name in ("tools", "topologies", "scenarios", "models"):
            shutil.copytree(ROOT / name, self.root / name, ignore=shutil.ignore_patterns("cli", "__pycache__"))
        self.build, self.log = self.root / "build-gpu", self.root / "log.txt"
        self.results = self.build / "results"
        text = FAKE.format(python=sys.executable, tests=str(ROOT / "tests" / "tools"), log=str(self.log),
                           stepcast=STEPCAST, profile=json.dumps(PROFILE))
        programs = ("bin/cmake", "bin/python", "bin/ldd", "build-gpu/stepcast", "build-gpu/tests/test_ops_gpu",
                    "build-gpu/tests/bench/stepcast_cuda_kernels_bench")
        for name in (*programs, *SCRIPTS):
            file = self.root / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(f"#!/bin/sh\n{SCRIPTS[name]}\n" if name in SCRIPTS else text)
            file.chmod(0o755)

    def start(self, *arguments, **environment):
        self.log.write_text("")
        variables = {**os.environ, "PATH": f"{self.root / 'bin'}:/usr/bin:/bin", "STEPCAST_HOME": str(self.root),
                     **environment}
        variables.pop("CUDA_VISIBLE_DEVICES", None)
        command = [sys.executable, self.root / "tools" / "gpu_check", "--python", self.root / "bin" / "python"]
        return subprocess.Popen([*command, *arguments], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                                env=variables)

    def run_check(self, *arguments, **environment):
        """(exit code, standard output, standard error)."""
        process = self.start(*arguments, **environment)
        out, err = process.communicate()
        return process.returncode, out, err

    def parts_run(self):
        return [line.split()[0] for line in self.log.read_text().splitlines()]

    def command_of(self, part):
        """The visible GPUs and the arguments of the part's last command."""
        return [line for line in self.log.read_text().splitlines() if line.startswith(part + " ")][-1].split()[1:]

    def rows(self):
        return {row["figure"]: row for row in json.loads((self.results / "verdicts.json").read_text())["rows"]}


class GpuCheck(Fakes):
    def test_everything_runs_once_and_is_judged(self):
        code, out, err = self.run_check(FAKE_GPUS="8")
        self.assertEqual(code, 0, out + err)
        ran = self.parts_run()
        self.assertEqual(len(list((ROOT / "scenarios").glob("live-gpu-*.json"))),
                         sum(part.startswith("live-gpu") for part in ran))
        self.assertEqual([part for part in ran if "-gpu-" not in part],
                         [*BUILD, "tests", "cpu-losses", "live-tiny-1", "live-tiny-dp2", "live-tiny-tp2",
                          "live-tiny-dp4", "for-125m", "predict-125m", "overlap", "build", "rates", "profile-1",
                          "for-175b", "profile-2"])
        self.assertIn(" 0 miss, ", out)
        self.assertIn("no part begins after 10800 s", out)
        self.assertTrue(all(row["verdict"] in ("pass", "stated") for row in self.rows().values()), out)
        # Ranks that share a GPU are to find one; a copy to a second GPU is timed where there is one.
        self.assertEqual([self.command_of(part)[0] for part in ("overlap", "live-gpu-125m-dp2-shared",
                                                                "live-gpu-125m-dp2")], ["all", "0", "all"])
        # Done is done, but for the build, which is only brought up to date; unless it is asked for again.
        code, out, err = self.run_check(FAKE_GPUS="8")
        self.assertEqual((code, self.parts_run()), (0, BUILD), out + err)
        code, out, err = self.run_check("--only", "live-gpu-3.6b", "--again", FAKE_GPUS="8")
        self.assertEqual((code, self.parts_run()), (1, ["build"] * 2 + ["live-gpu-3.6b"]), out + err)
        # PyTorch was compared with the run that has been replaced, so the check passes only after a new comparison.
        code, out, err = self.run_check(FAKE_GPUS="8")
        self.assertEqual((code, self.parts_run()), (0, BUILD + ["pytorch-gpu-3.6b"]), out + err)

    def test_a_part_that_fails_says_why_and_the_rest_goes_on(self):
        fake = {"rates": [1, "no cuBLASLt here"], "profile-1": [7, "broke\nan illegal memory access"],
                "live-gpu-7b-recompute": [7, "out of order"]}
        code, out, _ = self.run_check(FAKE=json.dumps(fake))
        self.assertEqual(code, 1)
        rows = self.rows()
        self.assertEqual(rows["products beside plain cuBLASLt"]["reached"], "rates: exit code 1: no cuBLASLt here")
        self.assertEqual(rows["two profiles of this machine, median difference"]["reached"],
                         "profile-1: exit code 7: an illegal memory access")
        name = "step predicted against measured, one rank: live-gpu-"
        self.assertEqual(rows[name + "7b-recompute"]["reached"], "live-gpu-7b-recompute: exit code 7: out of order")
        self.assertEqual(rows[name + "125m"]["verdict"], "pass")
        self.assertIn("failed in", out)
        # What failed is tried again, with what waited for it.
        code, out, err = self.run_check()
        self.assertEqual((code, self.parts_run()[len(BUILD):]),
                         (0, ["build", "rates", "profile-1", "live-gpu-7b-recompute", "pytorch-gpu-7b-recompute"]), out)

    def test_a_small_old_gpu_skips_what_it_cannot_run(self):
        fake = {"live-gpu-7b-recompute": [4, "does not fit"]}
        _, out, err = self.run_check("--only", "rates", "--only", "pytorch-gpu-7b-recompute", "--only",
                                     "live-gpu-125m-dp2", FAKE=json.dumps(fake), FAKE_CAPABILITY="8.6")
        parts = json.loads((self.results / "parts.json").read_text())
        self.assertEqual({name: part["why"] for name, part in parts.items() if part["state"] == "skipped"},
                         {"live-gpu-7b-recompute": "does not fit",
                          "pytorch-gpu-7b-recompute": "it needs live-gpu-7b-recompute",
                          "live-gpu-125m-dp2": "it needs 2 GPUs, and this machine has 1"}, out + err)
        self.assertIn("--benchmark_filter=-fp8", self.command_of("rates"))

    def test_without_a_gpu_a_compiler_or_pytorch_that_is_said(self):
        (self.root / "bin" / "python").write_text("#!/bin/sh\necho 'PyTorch is not installed' >&2; exit 6\n")
        code, _, _ = self.run_check("--only", "live-gpu-350m", "--only", "pytorch-gpu-350m")
        self.assertEqual(code, 1)
        row = self.rows()["model FLOP/s utilisation beside PyTorch: live-gpu-350m"]
        self.assertEqual(row["reached"], "stepcast 50.5 %; pytorch-gpu-350m: exit code 6: PyTorch is not installed")
        shutil.rmtree(self.results)
        (self.build / "libstepcast_cuda.so").unlink()
        code, out, _ = self.run_check("--only", "live-gpu-350m", FAKE_NO_CUDA="1")
        self.assertEqual(code, 1)
        self.assertIn("s: CMake left CUDA out", out)
        (self.root / "bin" / "nvidia-smi").write_text("#!/bin/sh\nexit 9\n")
        code, out, err = self.run_check()
        self.assertEqual((code, out), (6, ""))
        self.assertIn("no NVIDIA driver", err)

    def test_a_part_that_takes_too_long_is_ended(self):
        code, out, err = self.run_check("--budget", "8", "--only", "overlap", FAKE=json.dumps({"build": "hang"}))
        self.assertEqual(code, 1, err)
        parts = json.loads((self.results / "parts.json").read_text())
        self.assertRegex(parts["build"]["why"], "it was ended after [0-9]+ s")
        self.assertEqual(parts["overlap"]["why"], "it needs build")

    def test_no_part_begins_when_the_budget_is_used_up(self):
        self.results.mkdir(parents=True)
        code = f"""
import argparse, importlib.machinery, importlib.util, pathlib, sys
sys.path.insert(0, {str(self.root / 'tools')!r})
loader = importlib.machinery.SourceFileLoader("gpu_check", {str(self.root / 'tools' / 'gpu_check')!r})
gpu_check = importlib.util.module_from_spec(importlib.util.spec_from_loader("gpu_check", loader))
loader.exec_module(gpu_check)
results = pathlib.Path({str(self.results)!r})
parts = [gpu_check.gpu_parts.Part(name, [["true"]], 60, needs=()) for name in ("first", "second", "third")]
options = argparse.Namespace(budget=100, again=False, only=None, quick=False)
for _ in range(2):
    ticks = iter([0, 0, 70, 97])  # the begin, and before each part
    gpu_check.run_parts(parts, gpu_check.Record(results), results, options, lambda: next(ticks))
    print([entry["state"] for entry in gpu_check.Record(results).parts.values()])
"""
        run = subprocess.run([sys.executable, "-B", "-c", code], capture_output=True, text=True)
        self.assertEqual(run.returncode, 0, run.stderr)
        states = [line for line in run.stdout.splitlines() if line.startswith("[")]
        self.assertEqual(states, ["['done', 'done', 'not run']", "['done', 'done', 'done']"])

    def test_ctrl_c_ends_the_part_and_keeps_what_is_done(self):
        process = self.start("--only", "overlap", "--only", "tests", FAKE=json.dumps({"overlap": "hang"}))
        while "overlap " not in self.log.read_text() and process.poll() is None:
            time.sleep(0.05)
        process.send_signal(signal.SIGINT)
        out, err = process.communicate()
        self.assertEqual(process.returncode, 130, out + err)
        parts = json.loads((self.results / "parts.json").read_text())
        self.assertEqual((parts["tests"]["state"], parts["overlap"]["why"]), ("done", "Ctrl-C"))
        self.assertIn("not run (Ctrl-C)", (self.results / "report.txt").read_text())

    def test_sigterm_ends_the_part_too(self) -> None:
        process = self.start("--only", "overlap", FAKE=json.dumps({"overlap": "hang"}))
        while "overlap " not in self.log.read_text() and process.poll() is None:
            time.sleep(0.05)
        process.terminate()
        out, err = process.communicate()
        self.assertEqual(process.returncode, 130, out + err)

    def test_results_of_two_machines_are_not_mixed(self):
        self.assertEqual(self.run_check("--only", "overlap")[0], 1)
        code, _, err = self.run_check("--only", "overlap", FAKE_GPU="NVIDIA H100, GPU-2")
        self.assertEqual(code, 2)
        self.assertIn("has results of NVIDIA H200, GPU-1, and here is NVIDIA H100, GPU-2", err)
        self.run_check("--only", "rates", "--again", FAKE_GPU="NVIDIA H100, GPU-2")
        parts = json.loads((self.results / "parts.json").read_text())
        self.assertEqual((parts["overlap"]["state"], parts["rates"]["state"]), ("not run", "done"))
        self.assertFalse((self.results / "overlap.json").exists())
        self.assertEqual(self.run_check("--only", "nonsense")[0], 2)

    def test_a_profile_is_kept_when_it_is_sound_and_only_then(self):
        kept = self.root / "topologies" / "calibrations" / "h200-measured.json"
        code, out, err = self.run_check("--only", "profile-1")
        self.assertFalse(kept.exists(), "not asked for")
        code, out, err = self.run_check("--only", "profile-1", "--keep")
        self.assertIn("git add topologies/calibrations/h200-measured.json", out, err)
        self.assertIn('"device_profile": "h200-measured"', out)
        self.assertEqual(json.loads(kept.read_text())["name"], "h200-measured")
        check = subprocess.run([STEPCAST, "check", kept], capture_output=True, text=True)
        self.assertEqual(check.returncode, 0, check.stderr)
        code, _, err = self.run_check("--only", "profile-1", "--keep")
        self.assertEqual(code, 2)
        self.assertIn("is there already", err)
        kept.unlink()
        (self.results / "gpu-1.json").write_text(json.dumps({**PROFILE, "gemm": {"bf16": {"efficiency": 7}}}))
        code, _, err = self.run_check("--only", "profile-1", "--keep")
        self.assertEqual(code, 3)
        self.assertIn("is no sound profile and was not copied", err)
        self.assertFalse(kept.exists())


class Quick(Fakes):
    """After tools/quickstart --kernels."""

    def setUp(self):
        super().setUp()
        self.build = self.build.rename(self.root / "build")
        (self.build / "CMakeCache.txt").touch()
        self.results = self.root / "build-gpu" / "results-quick"

    def test_the_quickstarts_build_is_reused_and_its_options_are_kept(self):
        code, out, err = self.run_check("--quick", FAKE_GPUS="4")
        self.assertEqual(code, 0, out + err)
        self.assertEqual(self.log.read_text().splitlines()[0].split()[2:],
                         ["-S", str(self.root), "-B", str(self.build), "-DSTEPCAST_KERNELS=ON", "-DSTEPCAST_CUDA=ON"])
        self.assertEqual([figure for figure, row in self.rows().items() if row["verdict"] != "pass"],
                         ["losses of 5 steps: live-gpu-125m-tp2-pp2-dp2",
                          "step predicted against measured, 8 GPUs: live-gpu-125m-tp2-pp2-dp2"])
        self.assertEqual(self.rows()["NCCL between GPUs"]["reached"], "8 of 8 runs, on up to 4 GPUs")
        self.assertEqual(out.splitlines()[-1].strip(), str(self.results / "report.txt"))

    def test_without_nccl_and_googletest_the_rest_runs(self):
        (self.build / "components.tsv").write_text("CUDA\tbuilt\t12.4\t\nNCCL\tleft out\tnot found\tinstall it\n")
        code, out, err = self.run_check("--quick", FAKE_GPUS="2", FAKE=json.dumps({"build-tests": [1, "no GTest"]}))
        rows = self.rows()
        self.assertEqual((code, rows["tests of the kernels"]["reached"]), (1, "tests: it needs build-tests"), out + err)
        self.assertIn("-DSTEPCAST_TESTS=OFF", self.command_of("build"))
        self.assertEqual(rows["NCCL between GPUs"]["reached"], "this build has no NCCL: not found; install it")
        self.assertIn("--through-host", self.command_of("live-gpu-125m-tp2"))
        self.assertEqual(rows["losses of 5 steps: live-gpu-125m-tp2"]["verdict"], "pass")

    def test_a_rerun_repeats_what_was_disturbed_cut_short_or_without_a_library(self):
        (self.build / "components.tsv").write_text("NCCL\tleft out\tnot found\tinstall it\n")
        only = [f"--only={part}" for part in ("live-tiny-1", "live-tiny-dp2", "predict-125m", "live-gpu-125m")]
        self.run_check("--quick", *only, FAKE_GPUS="2")
        (self.build / "components.tsv").write_text("NCCL\tbuilt\t2.27\t\n")
        (self.results / "for-125m.json").write_text('{"complete": false}')
        (self.results / "live-gpu-125m.json").write_text('{"comparison": {"measurable": false}}')
        self.run_check("--quick", *only, FAKE_GPUS="2")
        self.assertEqual(self.parts_run()[2:], ["live-tiny-dp2", "for-125m", "predict-125m", "live-gpu-125m"])

    def test_kernel_tests_that_find_no_gpu_are_not_run_and_are_tried_again(self):
        program = self.build / "tests" / "test_ops_gpu"
        fake = program.read_text()
        program.write_text(f'#!/bin/sh\nSTEPCAST_EMULATED_GPUS=-1 exec "{KERNEL_TESTS}" "$@"\n')
        code, out, err = self.run_check("--quick", "--only", "tests")
        row = self.rows()["tests of the kernels"]
        self.assertEqual((code, row["verdict"]), (1, "not run"), out + err)
        self.assertRegex(row["reached"], r"CUDA cannot use any GPU: \w")
        self.assertIn(row["reached"], (self.results / "report.txt").read_text().split("## Verdicts")[0])
        program.write_text(fake)
        self.run_check("--quick", "--only", "tests")
        self.assertEqual(self.rows()["tests of the kernels"]["verdict"], "pass")

    def test_the_report_has_the_failure_but_identifies_nobody(self):
        private = [socket.gethostname(), "alice", "/mnt/people/a1", str(self.root), "10.2.3.4", "fd00::12",
                   "GPU-0b7e3c1a-52f0-4d6e-9a41-7c2d9e8f1a35"]
        said = "first line\n" + " and ".join(private) + ": NCCL: unhandled system error"
        code, out, err = self.run_check("--quick", FAKE=json.dumps({"live-tiny-dp2": [7, said]}), FAKE_GPUS="2",
                                        FAKE_GPU=f"NVIDIA L4, {private[-1]}", HOME=private[2], LOGNAME="alice")
        self.assertEqual(code, 1, out + err)
        report = (self.results / "report.txt").read_text()
        for wanted in ("stepcast 9.9", "2 visible", "first line", "NCCL: unhandled system error",
                       "measured_step_time_s"):
            self.assertIn(wanted, report)
        for secret in private:
            self.assertNotRegex(report, rf"(?<![\w<]){re.escape(secret)}\b")


class Built(Fakes):
    """Programs built elsewhere, as CMake leaves them."""

    def setUp(self):
        super().setUp()
        self.folder = self.root / "elsewhere"
        self.build.rename(self.folder)
        (self.folder / "libstepcast_cuda.so").touch()
        (self.root / "bin" / "cmake").write_text("#!/bin/sh\nexit 1\n")

    def run_built(self, *arguments, **environment):
        return self.run_check("--built", self.folder, *arguments, **environment)

    def test_what_is_worth_most_comes_first_and_nothing_is_compiled(self):
        code, out, err = self.run_built()
        self.assertEqual(code, 0, out + err)
        self.assertEqual(self.parts_run()[:4], ["tests", "live-gpu-125m", "profile-1", "rates"])
        self.assertIn("no part begins after 540 s", out)
        code, out, err = self.run_built()
        self.assertEqual((code, self.parts_run()), (0, []), out + err)

    def test_a_later_machine_goes_on_from_the_archive(self):
        archive = self.root / "results.tar.xz"
        code, _, err = self.run_built("--only", "tests", "--only", "profile-1", "--archive", archive)
        self.assertEqual(code, 1, err)  # the rest has not run
        shutil.rmtree(self.build)
        code, out, err = self.run_built("--archive", archive, FAKE_GPU="NVIDIA H200, GPU-2")
        self.assertEqual(code, 0, out + err)
        self.assertNotIn("tests", self.parts_run())
        self.assertNotIn("profile-1", self.parts_run())
        shutil.rmtree(self.build)
        self.assertEqual(self.run_built("--archive", archive, FAKE_GPU="NVIDIA H100, GPU-3")[0], 2)
        # At home, where there is no GPU.
        (self.root / "bin" / "nvidia-smi").write_text("#!/bin/sh\nexit 9\n")
        shutil.rmtree(self.build)
        (self.root / "build").mkdir()
        shutil.copy(self.folder / "stepcast", self.root / "build" / "stepcast")
        code, out, err = self.run_check("--judge", "--keep", "--archive", archive)
        self.assertEqual((code, self.parts_run()), (0, []), out + err)
        self.assertTrue((self.root / "topologies" / "calibrations" / "h200-measured.json").exists())

    def test_an_archive_is_neither_ignored_nor_replaced_by_older_results(self):
        archive = self.root / "results.tar.xz"
        self.run_built("--only", "tests", "--archive", archive)
        (self.results / "parts.json").write_text("{}")
        self.assertRegex(self.run_check("--judge", "--archive", archive)[1], "pass +all pass +tests of the kernels")
        for content in (archive.read_bytes(), b"my notes"):
            archive.write_bytes(content)
            code, _, err = self.run_built("--only", "overlap", "--archive", archive)
            self.assertEqual((code, archive.read_bytes() == content), (3, True), err)

    def test_an_archive_needs_a_folder_and_keeps_the_results_of_the_full_check(self) -> None:
        code, _, err = self.run_built("--archive", self.root / "absent" / "results.tar.xz")
        self.assertEqual((code, self.parts_run()), (2, []), err)
        archive = self.root / "results.tar.xz"
        self.run_built("--only", "overlap", "--archive", archive)
        content = archive.read_bytes()
        code, _, err = self.run_built("--quick", "--only", "tests", "--archive", archive)
        self.assertEqual((code, archive.read_bytes() == content), (2, True), err)

    def test_an_older_archive_of_programs_is_unpacked_too(self):
        place = runpy.run_path(str(ROOT / "tools" / "gpu_built.py"))["place"]
        for name, modified in (("new", 2000), ("old", 1000)):
            (self.folder / "version").write_text(name)
            archive = shutil.make_archive(self.root / name / "programs", "xztar", self.folder)
            os.utime(archive, (modified, modified))
            self.assertEqual((place(self.root / name, self.build) / "version").read_text(), name)

    def test_a_relative_python_runs_and_its_result_is_outdated_with_the_part_that_it_needs(self):
        self.assertEqual(self.run_built("--python", "no/python")[0], 2)
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(self.root / "bin")
        self.run_built("--python", "./python", "--only", "pytorch-gpu-125m")
        self.assertIn("pytorch-gpu-125m", self.parts_run())
        self.run_built("--only", "live-gpu-125m", "--again")
        self.assertEqual(json.loads((self.results / "parts.json").read_text())["pytorch-gpu-125m"]["state"], "not run")

    def test_missing_libraries_are_named(self):
        code, out, err = self.run_built(FAKE_CUDA="missing")
        self.assertEqual((code, out), (3, ""))
        self.assertIn("need libcudnn.so.9, and neither", err)
        (self.folder / "libstepcast_cuda.so").unlink()
        code, _, err = self.run_built()
        self.assertEqual(code, 3)
        self.assertIn("has no libstepcast_cuda.so", err)


if __name__ == "__main__":
    unittest.main()
