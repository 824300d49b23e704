"""Queries this machine's GPUs and a build's optional libraries, which determine the checks that gpu_check can run."""
import dataclasses
import os
import pathlib
import subprocess


def output_of(command: list[str], folder: pathlib.Path | None = None) -> str:
    """Returns the command's standard output, or "" if it cannot be run or fails."""
    try:
        run = subprocess.run(command, capture_output=True, text=True, check=False, cwd=folder)
    except OSError:
        return ""
    return run.stdout.strip() if run.returncode == 0 else ""


def query_gpus(fields: str) -> list[str]:
    """Returns a line for each GPU with nvidia-smi's values of the comma-separated `fields`."""
    return output_of(["nvidia-smi", f"--query-gpu={fields}", "--format=csv,noheader"]).splitlines()


def visible_gpus() -> int:
    """Returns the number of GPUs that are visible under CUDA_VISIBLE_DEVICES. CUDA may still be unable to use them."""
    installed = len(query_gpus("name"))
    visible = os.environ.get("CUDA_VISIBLE_DEVICES")
    return installed if visible is None else min(installed, len(list(filter(None, visible.split(",")))))


def lacks_fp8() -> bool:
    """Returns whether any GPU of this machine is an Ampere. FP8 tensor cores require Ada or newer."""
    return any(capability in ("8.0", "8.6", "8.7") for capability in query_gpus("compute_cap"))


@dataclasses.dataclass
class Component:
    name: str
    is_built: bool
    text: str  # a description of the component, or, if it is not built, the reason and how to enable it


def components(build: pathlib.Path) -> list[Component]:
    """Returns the optional components that CMake listed in the build folder, or [] if components.tsv is missing."""
    file = build / "components.tsv"
    rows = [line.split("\t") for line in file.read_text(encoding="utf-8").splitlines()] if file.exists() else []
    return [Component(row[0], row[1] == "built", "; ".join(filter(None, row[2:]))) for row in rows if len(row) > 2]


def why_left_out(build: pathlib.Path, name: str) -> str:
    """Returns a message that says why the optional component `name` was not built and how to enable it. Returns "" if
    the component was built or is not listed."""
    return "".join(f"this build has no {name}: {one.text}" for one in components(build)
                   if one.name == name and not one.is_built)
