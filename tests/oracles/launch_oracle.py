"""Starts exported launch scripts in their frameworks on a CPU, and compares what they build with the prediction.

    python tests/oracles/launch_oracle.py build/stepcast [LIST.txt | SCENARIO.json ...] --checkouts FOLDER

Prints a verdict for each job and the counts, and exits with 1 unless no job has a fault. README.md lists the checkouts
and the stand-ins.
"""
import argparse
import collections
import functools
import json
import math
import os
import re
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

Json = dict[str, Any]
FOLDER = Path(__file__).resolve().parent
VERDICTS = NO_SCRIPT, CANNOT_START, DIFFERS, NO_FAULT = "no script", "cannot start", "differs", "no fault"
TOLERANCE = 0.002
HOST_CORES = 224
TORCHRUN = 'torchrun() { env -0 >environment; printf "%s\\0" "$@" >arguments; }; source ./launch.sh'


class Rejected(Exception):
    """Holds the message with which stepcast rejects a command."""


def stepcast(*words: Any, check: bool = True) -> str:
    done = subprocess.run([OPTIONS.stepcast, *words], capture_output=True, text=True)
    if check and done.returncode != 0:
        raise Rejected(done.stderr)
    return done.stdout


def read_jobs(file: Path) -> dict[str, list[str]]:
    if file.suffix == ".json":
        return {file.stem: ["predict", str(file)]}
    lines = [shlex.split(line, comments=True) for line in file.read_text().splitlines()]
    return {words[0]: words[1:] for words in lines if words}


def save_plan(command: list[str], job: Path) -> None:
    if command[0] == "remedy":
        command = ["predict", *command[1:]]
        stepcast(*command, "--ignore-memory", "-o", job)
        problems = json.loads(stepcast("check", job, "--json", check=False))["files"][0]["problems"]
        remedies = [remedy for problem in problems for remedy in problem["remedies"] if remedy.get("settings")]
        if not remedies:
            raise Rejected("no remedy: " + (problems[0]["message"] if problems else "the plan fits"))
        command = ["predict", str(job.rename(job.with_name("given.json"))),
                   *(f"--set={setting}" for setting in remedies[0]["settings"])]
    stepcast(*command, "-o", job)


def run_shell(folder: Path) -> Json:
    """Runs the script, which writes its files, and returns what it passes to torchrun."""
    (folder / "nproc").write_text(f"#!/bin/sh\necho {HOST_CORES}\n")
    (folder / "nproc").chmod(0o755)
    subprocess.run(["bash", "-c", TORCHRUN], cwd=folder, check=True, capture_output=True, text=True,
                   env={"PATH": f"{folder}:{os.environ['PATH']}", "TMPDIR": str(folder)})
    arguments, variables = ((folder / name).read_text().split("\0")[:-1] for name in ("arguments", "environment"))
    return {"arguments": arguments, "environment": dict(variable.split("=", 1) for variable in variables)}


def framework_of(arguments: list[str]) -> tuple[str, str]:
    """Returns the name of the checkout, and the module that observes the framework."""
    if "--num-attention-heads" in arguments:
        return "Megatron-LM", "launch_megatron"
    if "--module" in arguments:
        return "torchtitan-main", "launch_titan"
    return ("torchtitan", "launch_titan") if "--job.config_file" in arguments else ("trainer", "launch_trainer")


@functools.cache
def worker(checkout: str, module: str) -> Any:
    python = OPTIONS.newest_python if checkout == "torchtitan-main" else sys.executable
    return subprocess.Popen([python, FOLDER / f"{module}.py"], cwd=OPTIONS.checkouts / checkout, text=True,
                            env={**os.environ, "OMP_NUM_THREADS": "1", "HF_HUB_OFFLINE": "1",
                                 "TOKENIZERS_PARALLELISM": "false", "PYTHONWARNINGS": "ignore"},
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE)


def observe(launch: Json) -> Json:
    process = worker(*framework_of(launch["arguments"]))
    print(json.dumps(launch), file=process.stdin, flush=True)
    return dict(json.loads(process.stdout.readline() or sys.exit("the framework's worker has ended")))


def effect_of(settings: Json, job: Path, predicted: Json) -> str:
    """Returns how the prediction changes with the observed settings, or nothing if it does not."""
    flags = [f"--set={key}={value if isinstance(value, str) else json.dumps(value)}" for key, value in settings.items()]
    try:
        again = json.loads(stepcast("predict", job, "--json", "--ignore-memory", *flags))
    except Rejected as error:
        return f"stepcast rejects that: {error}"
    again, predicted = ({**report, **report["simulated"]} for report in (again, predicted))
    return ", ".join(f"{key} {again[key] / predicted[key] - 1:+.1%}" for key in ("step_time_s", "peak_memory_bytes")
                     if not math.isclose(again[key], predicted[key], rel_tol=TOLERANCE))


def differences(seen: Json, job: Path, predicted: Json, scenario: Json, script: str) -> list[str]:
    expected = {"cp": 1, "ep": 1, "virtual_stages": 1, **scenario["plan"], **predicted,
                "attention_span": predicted["seq_len"]}
    if "lengths" in scenario["training"]:
        seen["figures"].pop("attention_span", None)
    found = [f"{key} is {value}, not {expected[key]}" for key, value in seen["figures"].items()
             if not math.isclose(value, expected[key], rel_tol=TOLERANCE if key.endswith("parameters") else 0)]
    if effect := effect_of(seen["settings"], job, predicted):
        effects = {key: effect_of({key: value}, job, predicted) for key, value in seen["settings"].items()}
        found += [f"runs with {key}={seen['settings'][key]}: {text}" for key, text in effects.items() if text] or [
            f"runs with {seen['settings']}: {effect}"]

    def is_named(name: str) -> bool:
        return re.sub("[-_ ]", "", name).lower() in re.sub("[-_ ]", "", script.split("\nset -")[0]).lower()

    software = predicted["software"].split(" of ")[0]
    if "stack" in seen and not predicted["stack"].startswith(seen["stack"]) and not is_named(software):
        if effect := effect_of({"stack": seen["stack"]}, job, predicted):
            found.append(f"runs {seen['stack']}, without a note about {software}: {effect}")
    return found + [f"the setup does not name {package}" for package in seen["packages"] if not is_named(package)]


def check_job(command: list[str], folder: Path) -> tuple[str, list[str]]:
    job, snapshot, script = folder / "job.json", folder / "snapshot.json", folder / "launch.sh"
    try:
        save_plan(command, job)
        stepcast("export", "launch", job, "-o", script)
        predicted = json.loads(stepcast("predict", job, "--json", "--freeze", snapshot))
        launch = run_shell(folder)
    except Rejected as error:
        return NO_SCRIPT, [str(error)]
    except subprocess.CalledProcessError as error:
        return CANNOT_START, [error.stderr]
    scenario = json.loads(snapshot.read_text())
    seen = observe({**launch, "topology": scenario["topology"], "folder": str(folder)})
    if OPTIONS.verbose:
        print(f"{predicted['plan']} ({seen.pop('cpu_seconds'):.1f} CPU s)", seen.get("traceback", seen), sep="\n")
    if "error" in seen:
        return CANNOT_START, [seen["error"]]
    found = differences(seen, job, predicted, scenario, script.read_text())
    return DIFFERS if found else NO_FAULT, found


def main() -> int:
    jobs = {name: command for file in OPTIONS.files for name, command in read_jobs(file).items()
            if re.search(OPTIONS.only, name)}
    counts: collections.Counter[str] = collections.Counter()
    with tempfile.TemporaryDirectory() as temporary:
        for name, command in jobs.items():
            folder = Path(OPTIONS.keep or temporary, name).resolve()
            folder.mkdir(parents=True, exist_ok=True)
            verdict, reasons = check_job(command, folder)
            print(f"{name}: {verdict}", *(" ".join(reason.split()) for reason in reasons), sep="\n    ", flush=True)
            counts[verdict] += 1
    print(f"{len(jobs)} jobs:", ", ".join(f"{counts[verdict]} {verdict}" for verdict in VERDICTS))
    return int(not jobs or counts[NO_FAULT] < len(jobs))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("stepcast", help="the stepcast executable")
    parser.add_argument("files", nargs="*", type=Path, help="lists of jobs, or scenarios (default: launch_jobs.txt)",
                        default=[FOLDER.parent / "validation/frameworks/launch_jobs.txt"])
    parser.add_argument("--checkouts", type=Path, required=True, help="the folder with the frameworks")
    parser.add_argument("--newest-python", default=sys.executable, help="the Python for torchtitan's main branch")
    parser.add_argument("--only", default="", help="a regular expression that selects jobs by name")
    parser.add_argument("--keep", help="keep each job's scenario, script and log in this folder")
    parser.add_argument("--verbose", action="store_true", help="print the plans, observations and tracebacks")
    OPTIONS = parser.parse_args()
    sys.exit(main())
