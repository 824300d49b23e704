"""Reads the training step of a scenario for the PyTorch tools. This module does not import PyTorch.

A step is the document that `stepcast export training-step` writes.
"""
from __future__ import annotations

import copy
import json
import pathlib
import subprocess
import tempfile
from typing import Any, Dict, Iterable

Json = Dict[str, Any]

ROOT = pathlib.Path(__file__).resolve().parents[2]
STEP_SCHEMA = "stepcast.training_step/1"
USAGE, BAD_INPUT, UNSUPPORTED, WRONG_MODEL = 2, 3, 6, 7  # the same exit codes as stepcast uses

# Fields that `stepcast export training-step` rejects. complete_step() removes them from the scenario before the export,
# and adds them to the result afterwards.
HIDDEN_FIELDS = {"model": ("layers",), "training": ("frozen", "adapters")}


class Refused(Exception):
    """An error with a message for the user and the exit code of the tool."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code


def load_step(stepcast: str, scenario: str) -> Json:
    """Returns the exported step of a shipped scenario or a scenario file."""
    command = [stepcast, "export", "training-step", scenario, "-o", "-"]
    try:
        run = subprocess.run(command, capture_output=True, text=True, check=False)
    except OSError as error:
        raise Refused(USAGE, f"{stepcast} can't be run: {error.strerror}; build it, or name it with "
                             "--stepcast") from error
    if run.returncode != 0:
        raise Refused(run.returncode, run.stderr.strip())
    step: Json = json.loads(run.stdout)
    if step.get("schema") != STEP_SCHEMA:
        raise Refused(BAD_INPUT, f"{stepcast} exports {step.get('schema')}, and this script reads {STEP_SCHEMA}")
    return step


def read_json(file: pathlib.Path) -> Json:
    """Returns the JSON object in a file."""
    try:
        document = json.loads(file.read_text())
    except (OSError, ValueError) as error:
        raise Refused(BAD_INPUT, f"{file}: cannot be read as JSON: {error}") from error
    if not isinstance(document, dict):
        raise Refused(BAD_INPUT, f"{file}: must contain a JSON object")
    return document


def read_scenario(name: str) -> Json:
    """Returns a shipped scenario or a scenario file, with the files that it references as absolute paths."""
    shipped = ROOT / "scenarios" / f"{name}.json"
    file = shipped if shipped.is_file() else pathlib.Path(name)
    scenario = {"name": file.stem, **read_json(file)}
    for key in ("model", "topology", "stack", "device_profile", "network_profile"):
        if isinstance(scenario.get(key), str) and (file.parent / scenario[key]).is_file():
            scenario[key] = str((file.parent / scenario[key]).resolve())
    return scenario


def section(scenario: Json, name: str) -> Json:
    """Returns the scenario's inline "model", "plan", "training" or "traits" object, or {} if the section is missing or
    only refers to a file by name."""
    value = section(scenario, "stack").get(name) if name == "traits" else scenario.get(name)
    return value if isinstance(value, dict) else {}


def complete_step(stepcast: str, scenario: Json) -> Json:
    """Returns the output of `stepcast export training-step` for `scenario`, completed with the scenario's fields that
    this command omits or rejects (HIDDEN_FIELDS)."""
    visible = copy.deepcopy(scenario)
    hidden = {name: {key: section(visible, name).pop(key) for key in keys if key in section(visible, name)}
              for name, keys in HIDDEN_FIELDS.items()}
    with tempfile.TemporaryDirectory() as folder:
        file = pathlib.Path(folder) / "scenario.json"
        file.write_text(json.dumps(visible))
        try:
            step = load_step(stepcast, str(file))
        except Refused as error:
            raise Refused(error.code, str(error).replace(str(file), scenario.get("name", "scenario"))) from error
    for name in ("plan", "traits"):
        step[name] = {**section(scenario, name), **step[name]}
    for name, fields in hidden.items():
        step[name].update(fields)
    return step


def describe_field(name: str, key: str, value: Any) -> str:
    """Formats a field and its value for an error message, as in `plan.tp = 2`."""
    return f"{name}.{key} = {value if isinstance(value, str) else json.dumps(value)}"


def unknown_fields(name: str, fields: Json, known: Iterable[str]) -> list[str]:
    """Returns an error message for each enabled field of the scenario section `name` that is not listed in `known`."""
    accepted = {"comment", *known}
    return [f"{describe_field(name, key, value)} is not supported in PyTorch here; remove it"
            for key, value in fields.items() if key not in accepted and value and value != "none"]


def checkpointed_layers(step: Json) -> range | None:
    """Returns the indices of the layers that plan.recompute recomputes from their inputs.

    Returns None for the settings that do not select whole single layers, such as "selective" and "uniform 2".
    """
    layers = step["model"]["num_layers"]
    mode, _, count = step["plan"]["recompute"].partition(" ")
    if mode == "first":
        return range(min(int(count), layers))
    if mode == "every":
        return range(int(count) - 1, layers, int(count))
    return {"none": range(0), "full": range(layers)}.get(mode)
