"""Formats and compares the table of PyTorch's figures, tests/validation/pytorch/cases.json."""
import json
import pathlib
from typing import Any

from pytorch.pytorch_scenario import BAD_INPUT, USAGE, Json, Refused, read_json

SCHEMA = "stepcast.pytorch_cases/1"
VERSIONS = ("torch", "transformers")
LINE_WIDTH = 120


def read(file: pathlib.Path) -> Json:
    table = read_json(file)
    if table.get("schema") != SCHEMA:
        raise Refused(BAD_INPUT, f"{file}: schema = {table.get('schema')} must be {SCHEMA}")
    return table


def select(table: Json, names: list[str] | None) -> list[Json]:
    """Returns the named cases, or all cases without names."""
    cases = {case["name"]: case for case in table["cases"]}
    for name in names or ():
        if name not in cases:
            raise Refused(USAGE, f"--only {name}: the table has no such case; choose from {', '.join(cases)}")
    return [cases[name] for name in names or cases]


def differences(stored: Json, recorded: Json) -> list[str]:
    """Returns a message for each figure that differs. Other versions of the libraries alone are no difference."""
    return [f"{key} is {json.dumps(value)}, but the table has {json.dumps(stored.get(key))}"
            for key, value in recorded.items() if key not in VERSIONS and stored.get(key) != value]


def to_text(value: Any, indent: str = "") -> str:
    """Returns indented JSON in which a flat object is filled into as few lines as possible."""
    if not value or not isinstance(value, (dict, list)):
        return json.dumps(value)
    inner = indent + "  "
    if isinstance(value, list):
        return "[\n" + ",\n".join(inner + to_text(item, inner) for item in value) + f"\n{indent}]"
    members = [f"{json.dumps(key)}: {to_text(item, inner)}" for key, item in value.items()]
    if any(isinstance(item, (dict, list)) for item in value.values()):
        return "{\n" + ",\n".join(inner + member for member in members) + f"\n{indent}}}"
    lines = [members[0]]
    for member in members[1:]:
        if len(f'{indent}"training": {{{lines[-1]}, {member}}},') > LINE_WIDTH:
            lines.append(member)
        else:
            lines[-1] += ", " + member
    return "{" + f",\n{inner}".join(lines) + "}"
