"""Applies the keyword arguments of a query to a scenario."""

from __future__ import annotations

import json
import math
from collections.abc import Iterator, Mapping
from typing import Any

from stepcast.answers import Plan

# Maps each field that can be passed as a top-level keyword to the scenario object that contains it. For example, tp=8
# is short for plan={"tp": 8}.
SHORTHANDS = {
    **dict.fromkeys(("tp", "pp", "dp", "cp", "ep", "virtual_stages", "micro_batch_size"), "plan"),
    **dict.fromkeys(("zero_stage", "recompute"), "plan"),
    **dict.fromkeys(("global_batch_size", "seq_len", "precision"), "training"),
    **dict.fromkeys(("adapters", "base_weights", "lengths", "batching", "objective", "reference"), "training"),
    **dict.fromkeys(("samples", "epochs"), "run"),
}
NAMED_PARTS = ("model", "topology", "stack")
MODEL_PARALLEL = ("tp", "pp", "cp")


def _plain(value: Any) -> Any:
    """Converts numpy numbers and arrays, and mappings other than dicts, to what JSON can hold."""
    if isinstance(value, Mapping):
        return dict(value)
    if hasattr(value, "tolist"):
        return value.tolist()
    raise TypeError(f"{value!r} of type {type(value).__name__} cannot be a value in a scenario")


def to_json(value: Any) -> str:
    return json.dumps(value, default=_plain)


def merged(base: Mapping[str, Any], changes: Mapping[str, Any]) -> dict[str, Any]:
    """Returns `base` updated by `changes`: objects are merged, None removes a key, a Plan replaces the old one."""
    result = dict(base)
    for key, value in changes.items():
        old = result.get(key)
        if value is None:
            result.pop(key, None)
        elif isinstance(old, Mapping) and isinstance(value, Mapping) and not isinstance(value, Plan):
            result[key] = merged(old, value)
        else:
            result[key] = value
    return result


def _without_shorthands(changes: Mapping[str, Any]) -> dict[str, Any]:
    result = {key: value for key, value in changes.items() if key not in SHORTHANDS}
    for key, part in SHORTHANDS.items():
        if key in changes:
            fields = result[part] = type(result[part])(result[part]) if result.get(part) else {}
            fields[key] = changes[key]
    return result


def _assignments(path: str, value: Any) -> Iterator[str]:
    if isinstance(value, Mapping):
        for key, inner in value.items():
            yield from _assignments(f"{path}.{key}", inner)
    elif isinstance(value, str) and value.isidentifier() and value not in ("true", "false", "null"):
        # Omit the JSON quotes, because the CLI code that chooses defaults expects enum values unquoted.
        yield f"{path}={value}"
    else:
        yield f"{path}={to_json(value)}"


def _derive_dp(scenario: dict[str, Any], changes: Mapping[str, Any]) -> None:
    """Sets plan.dp to num_gpus / (tp * pp * cp) if `changes` sets num_gpus, tp, pp or cp, but not dp."""
    plan, given = scenario.get("plan"), changes.get("plan") or {}
    if not isinstance(plan, Mapping) or not isinstance(given, Mapping) or "dp" in given or isinstance(given, Plan):
        return
    if "num_gpus" not in changes and not any(degree in given for degree in MODEL_PARALLEL):
        return
    gpus, *degrees = json.loads(to_json([scenario.get("num_gpus"), *(plan.get(key, 1) for key in MODEL_PARALLEL)]))
    if all(isinstance(number, int) and number > 0 for number in (gpus, *degrees)) and gpus % math.prod(degrees) == 0:
        scenario["plan"] = {**plan, "dp": gpus // math.prod(degrees)}


def overridden(base: Mapping[str, Any], changes: Mapping[str, Any]) -> tuple[str, list[str]]:
    """Applies `changes` to the scenario `base`. Returns the new scenario as JSON, and a list of --set assignments for
    the changes to a model or topology that the scenario refers to by name."""
    changes = _without_shorthands(changes)
    assignments: list[str] = []
    for key in ("topology", "model"):
        value = changes.get(key)
        # A partial dict overrides fields of the named file through --set. A dict with a "name", or a Hugging Face
        # configuration ("model_type"), is a complete definition and replaces the file instead.
        if isinstance(base.get(key), str) and isinstance(value, Mapping) and not {"name", "model_type"} & set(value):
            assignments += _assignments(key, changes.pop(key))
    scenario = merged(base, changes)
    _derive_dp(scenario, changes)
    return to_json(scenario), assignments


def field_assignments(changes: Mapping[str, Any]) -> list[str]:
    """Converts `changes` to PATH=VALUE assignments for --set. Used for queries that have no base scenario."""
    assignments: list[str] = []
    for key, value in _without_shorthands(changes).items():
        is_whole = key in NAMED_PARTS or isinstance(value, Plan)
        assignments += [f"{key}={to_json(value)}"] if is_whole else _assignments(key, value)
    return assignments
