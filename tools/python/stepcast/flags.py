"""Spells the keyword arguments of a query as the words of a command line. Only the program interprets them."""

from __future__ import annotations

import json
import os
from collections.abc import Container, Iterable, Iterator, Mapping
from typing import Any

from stepcast.answers import Plan

# The scenario object of each field that is also a keyword. For example, batching="packed" sets training.batching.
SHORTHANDS = {
    **dict.fromkeys(("tp", "pp", "dp", "cp", "ep", "virtual_stages", "micro_batch_size"), "plan"),
    **dict.fromkeys(("zero_stage", "recompute"), "plan"),
    **dict.fromkeys(("global_batch_size", "seq_len", "precision"), "training"),
    **dict.fromkeys(("adapters", "base_weights", "lengths", "batching", "objective", "reference"), "training"),
    **dict.fromkeys(("samples", "epochs"), "run"),
}
# These keys of a scenario take the name of a file, or its contents.
NAMED_PARTS = ("model", "topology", "stack", "device_profile", "network_profile")


def flag_of(keyword: str) -> str:
    return "--vpp" if keyword == "virtual_stages" else "--" + keyword.replace("_", "-")


def _plain(value: Any) -> Any:
    """Converts paths, numpy numbers and arrays, and mappings other than dicts, to what JSON can hold."""
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if isinstance(value, Mapping):
        return dict(value)
    if hasattr(value, "tolist"):
        return value.tolist()
    raise TypeError(f"{value!r} of type {type(value).__name__} cannot be a value in a scenario")


def to_json(value: Any) -> str:
    return json.dumps(value, default=_plain)


def is_definition(keyword: str, value: Any) -> bool:
    """Returns whether a keyword gives a whole model, topology, stack or profile, and not only some of its fields."""
    return keyword in NAMED_PARTS and isinstance(value, Mapping) and (
        bool({"name", "model_type", "like"} & set(value)) or {"traits", "costs"} <= set(value))


def _assignments(path: str, value: Any, is_whole: bool = False) -> Iterator[str]:
    if is_whole or isinstance(value, Plan) or not isinstance(value, Mapping) or any("." in str(key) for key in value):
        yield f"--set={path}={to_json(value)}"
    else:
        for key, inner in value.items():
            yield from _assignments(f"{path}.{key}", inner)


def _flag_words(keyword: str, value: Any, flags: Mapping[str, str]) -> list[str]:
    flag, opposite = flag_of(keyword), flag_of("no_" + keyword)
    if value is True:
        return [flag]
    if value is False or value is None:
        return [opposite] if value is False and opposite in flags else []
    values = value if isinstance(value, Iterable) and not isinstance(value, str) else [value]
    texts = [os.fspath(one) if isinstance(one, os.PathLike) else str(one) for one in values]
    return [f"{flag}={text}" for text in (texts if flags[flag] == "VALUE..." else [",".join(texts)]) if text]


def command_words(keywords: Mapping[str, Any], flags: Mapping[str, str], whole: Container[str]) -> list[str]:
    """Returns each keyword as its flag, or as --set if no flag takes its value. A dict sets each of its fields, unless
    its keyword is in `whole`. `flags` has the kind of value of each flag, as --help-all names it."""
    assignments: list[str] = []
    words: list[str] = []
    for keyword, given in keywords.items():
        value = given.tolist() if hasattr(given, "tolist") else given
        removes = value is None and keyword in (*SHORTHANDS, *NAMED_PARTS, "measured")
        lists_lengths = keyword == "lengths" and isinstance(value, (list, tuple))
        if flag_of(keyword) in flags and not (removes or lists_lengths or isinstance(value, Mapping)):
            words += _flag_words(keyword, value, flags)
            continue
        if isinstance(value, Mapping) and not isinstance(value, Plan):
            # A shorthand wins over the same key in a dict, although the program applies --set after the flags.
            value = {key: one for key, one in value.items() if key not in keywords or SHORTHANDS.get(key) != keyword}
        path = f"{SHORTHANDS[keyword]}.{keyword}" if keyword in SHORTHANDS else keyword
        assignments += _assignments(path, value, keyword in whole)
    return assignments + words
