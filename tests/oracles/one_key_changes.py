"""Makes configurations that differ from a base in one key, and records what a framework resolves them to."""
import json
import random
from typing import Any, Callable

Json = dict[str, Any]
Change = tuple[str, str, Any]  # the base's name, the key and its value
CASES = 150
REMOVED, UNLISTED = "(removed)", "unlisted"


def changed(base: Json, key: str, value: Any) -> Json:
    return {name: entry for name, entry in {**base, key: value}.items() if entry != REMOVED}


def nested(keys: Json) -> Json:
    """Turns dotted keys into sections."""
    root: Json = {}
    for key, value in keys.items():
        *path, last = key.split(".")
        section = root
        for name in path:
            section = section.setdefault(name, {})
        section[last] = value
    return root


def record(versions: str, bases: Json, added: list[Change], resolve: Callable[[Json], Json]) -> str:
    """Returns the record of the `added` keys and of a sample of removed and emptied keys, with one case per line.

    A case has the fields that differ from those of its base, or tells whether a value or the whole run is rejected.
    """
    facts = {name: resolve(keys) for name, keys in bases.items()}
    first_bases = {(key, str(value)): name for name in reversed(bases) for key, value in bases[name].items()}
    others = [(name, key, new) for name in bases for key, old in bases[name].items() for new in (REMOVED, None)
              if new != old and (name, key, new) not in added]
    random.Random(1).shuffle(others)
    # Settings that an earlier base has too come last.
    others.sort(key=lambda case: first_bases[case[1], str(bases[case[0]][case[1]])] != case[0])
    lines = []
    for name, key, value in sorted((added + others)[:CASES], key=str):
        result: Json | str
        try:
            resolved = resolve(changed(bases[name], key, value))
            result = {field: fact for field, fact in resolved.items() if fact != facts[name][field]}
        except (Exception, SystemExit) as error:
            result = "invalid value" if isinstance(error, SystemExit) or value == UNLISTED else "cannot start"
        lines.append(json.dumps([name, key, value, result]))
    heads = ",\n".join(f'"{name}": {json.dumps({"keys": bases[name], "fields": facts[name]})}' for name in bases)
    return f'{{"versions": "{versions}",\n"bases": {{\n{heads}}},\n"cases": [\n' + ",\n".join(lines) + "]}"
