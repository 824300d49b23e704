"""Writes report.txt, a single-file summary of a gpu_check run that a user can share.

The report contains a description of the machine, the verdict and measurements of each check, and the end of the log of
each failed check. User names, host names, home folders, GPU UUIDs and IP addresses are replaced with placeholders.
"""
import contextlib
import getpass
import json
import os
import pathlib
import platform
import re
import socket
from collections.abc import Iterator
from typing import Any

from gpu import gpu_machine

NAME = "report.txt"
TAIL_LINES = 40
GPU_FIELDS = "name,compute_cap,memory.total,power.limit,pcie.link.gen.max,pcie.link.width.max,driver_version"


def private_names() -> list[tuple[str, str]]:
    """Returns (name, placeholder) pairs for the host and user names that must not appear in the report."""
    users = [os.environ.get("SUDO_USER", "")]
    with contextlib.suppress(KeyError, OSError):  # A container's user may have no name.
        users.append(getpass.getuser())
    host = socket.gethostname()
    return [(host, "<host>"), (host.split(".")[0], "<host>"), *((user, "<user>") for user in users)]


def anonymous(text: str, folders: dict[pathlib.Path, str]) -> str:
    """Replaces user names, host names, GPU UUIDs and the home folder in `text` with placeholders. `folders` maps
    further paths to their placeholders."""
    paths = {str(spelling): label for folder, label in {pathlib.Path(os.path.expanduser("~")): "~", **folders}.items()
             for spelling in (folder, folder.resolve()) if len(spelling.parts) > 1}
    for path in sorted(paths, key=len, reverse=True):
        text = re.sub(rf"(?<![\w.]){re.escape(path)}(?![\w-])", paths[path], text)
    text = re.sub(r"\b(GPU|MIG)-[0-9a-f]{8}[0-9a-f-]*", r"\1-<uuid>", text)
    for name, label in private_names():
        if name:
            text = re.sub(rf"(?<![A-Za-z0-9<]){re.escape(name)}(?![A-Za-z0-9])", label, text)
    return text


def without_addresses(log: str) -> str:
    """Hides the IP addresses in NCCL's messages. Use it only on logs, since version numbers would match too."""
    log = re.sub(r"\b\d{1,3}(\.\d{1,3}){3}\b", "<address>", log)
    return re.sub(r"\b[0-9a-f]{4}(?=[0-9a-f:]*::|(:[0-9a-f]+){3})(::?[0-9a-f]{1,4}){1,7}\b", "<address>", log)


def first_match(file: str, pattern: str) -> str:
    with contextlib.suppress(OSError):
        if match := re.search(pattern, pathlib.Path(file).read_text(encoding="utf-8"), re.MULTILINE):
            return match[1]
    return "unknown"


def machine_lines(programs: pathlib.Path, build: pathlib.Path) -> Iterator[str]:
    yield gpu_machine.output_of([str(programs / "stepcast"), "--version"]) or "stepcast does not run"
    system = first_match("/etc/os-release", r'^PRETTY_NAME="?([^"\n]*)')
    yield f"{system}, Linux {platform.release()}, {platform.machine()}, Python {platform.python_version()}"
    processor = first_match("/proc/cpuinfo", r"^model name\s*: (.*)")
    memory = first_match("/proc/meminfo", r"^MemTotal:\s*(.*)")
    yield f"{processor}, {len(os.sched_getaffinity(0))} usable cores, {memory} of memory"
    yield f"{gpu_machine.visible_gpus()} visible of the GPUs that nvidia-smi lists ({GPU_FIELDS}):"
    yield from (f"  {line}" for line in gpu_machine.query_gpus(GPU_FIELDS) or gpu_machine.query_gpus("name"))
    links = re.sub(r"\x1b\[\d*m", "", gpu_machine.output_of(["nvidia-smi", "topo", "-m"]))
    yield from (f"  {line}" for line in links.split("\n\n")[0].expandtabs().splitlines())
    for component in gpu_machine.components(build):
        yield f"{component.name}{'' if component.is_built else ' is left out'}: {component.text}"


def read_object(file: pathlib.Path) -> dict[str, Any]:
    """Returns the JSON object in a file, or {} if the file is missing or malformed. Such files are reported separately,
    in the verdicts of gpu_check."""
    with contextlib.suppress(OSError, ValueError):
        if isinstance(document := json.loads(file.read_text(encoding="utf-8")), dict):
            return document
    return {}


def why_no_device(results: pathlib.Path) -> str:
    """Returns CUDA's error if the kernel tests found no GPU, or "". The tests exit with 0 in that case, so their exit
    code does not reveal the problem."""
    why = read_object(results / "tests.json").get("no_device")
    return f"CUDA cannot use any GPU: {why}" if why else ""


def figure_lines(document: dict[str, Any], indent: str) -> Iterator[str]:
    """Formats a JSON object as indented text, with one line for each key and one for each object in a list."""
    for key, value in document.items():
        if isinstance(value, dict):
            yield f"{indent}{key}:"
            yield from figure_lines(value, indent + "  ")
        elif isinstance(value, list) and value and isinstance(value[0], dict):
            yield f"{indent}{key}:"
            yield from (f"{indent}  {json.dumps(row)}" for row in value)
        else:
            yield f"{indent}{key}: {json.dumps(value)}"


def figures_of(name: str, results: pathlib.Path) -> dict[str, Any]:
    """Returns the JSON result of the check `name`, without its long lists and without the host name that Google
    Benchmark records."""
    document = read_object(results / f"{name}.json")
    if name == "tests":
        failed = [{"test": f"{suite.get('name')}.{test.get('name')}", "result": test.get("result")}
                  for suite in document.get("testsuites", []) for test in suite.get("testsuite", [])
                  if test.get("failures") or test.get("result") == "SKIPPED"]
        return {"failed or skipped": failed} if failed else {}
    if name == "rates":
        return {key: value for key, value in document.items() if key == "benchmarks"}
    if name.startswith("predict-"):
        return {key: value for key, value in document.items() if key == "simulated"}
    return document


def failure_lines(name: str, results: pathlib.Path) -> Iterator[str]:
    for file in (results / f"{name}.txt", results / f"{name}.log"):
        lines = file.read_text(encoding="utf-8", errors="replace").splitlines() if file.exists() else []
        if lines:
            yield f"  the end of {file.name}:"
            yield from (f"    {without_addresses(line[:1000])}" for line in lines[-TAIL_LINES:])


def write(results: pathlib.Path, programs: pathlib.Path, build: pathlib.Path, verdicts: str,
          folders: dict[pathlib.Path, str]) -> None:
    """Writes results/report.txt. `programs` is the folder of the executables, and `build` is the folder with CMake's
    list of their optional components."""
    parts = read_object(results / "parts.json")
    commits = sorted({part["commit"] for part in parts.values() if part.get("commit")})
    lines = ["# stepcast gpu_check", "", "## Machine", f"commit {', '.join(commits) or 'unknown'}",
             *machine_lines(programs, build), *filter(None, [why_no_device(results)])]
    for file in sorted(results.glob("gpu-*.json")):
        if provenance := read_object(file).get("provenance"):
            lines += [f"conditions of the profile {file.name}:", *figure_lines(provenance, "  ")]
    lines += ["", "## Verdicts", without_addresses(verdicts)]
    for name, part in parts.items():
        details = list(figure_lines(figures_of(name, results), "  ")) if part["state"] in ("done", "failed") else []
        if part["state"] == "failed":
            details += failure_lines(name, results)
        if details:
            lines += ["", f"## {name}: {part['state']}", *details]
    (results / NAME).write_text(anonymous("\n".join(lines) + "\n", folders), encoding="utf-8")
