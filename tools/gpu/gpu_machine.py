"""gpu_machine: the GPUs of this machine and the libraries of a build, which decide the parts that can run."""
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
    """Returns the number of GPUs that CUDA_VISIBLE_DEVICES leaves. CUDA may still be unable to use them."""
    installed = len(query_gpus("name"))
    visible = os.environ.get("CUDA_VISIBLE_DEVICES")
    return installed if visible is None else min(installed, len(list(filter(None, visible.split(",")))))


def lacks_fp8() -> bool:
    """Returns whether a GPU is older than Ada, the first generation with FP8 tensor cores."""
    return any(capability in ("8.0", "8.6", "8.7") for capability in query_gpus("compute_cap"))


@dataclasses.dataclass
class Component:
    name: str
    is_built: bool
    text: str  # its description, or the reason why it is left out and the fix


def components(build: pathlib.Path) -> list[Component]:
    """Returns CMake's record of a build's optional components, which is empty if the folder has none."""
    file = build / "components.tsv"
    rows = [line.split("\t") for line in file.read_text(encoding="utf-8").splitlines()] if file.exists() else []
    return [Component(row[0], row[1] == "built", "; ".join(filter(None, row[2:]))) for row in rows if len(row) > 2]


def why_left_out(build: pathlib.Path, name: str) -> str:
    """Returns why the build has no component `name` and how to add it, or "" if it is not recorded as left out."""
    return "".join(f"this build has no {name}: {one.text}" for one in components(build)
                   if one.name == name and not one.is_built)
