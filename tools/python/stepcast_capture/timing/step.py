"""Parses the parts of a capture record that are needed to replay and time its operators on a real device. stepcast has
already validated the record."""
from __future__ import annotations

import dataclasses
import functools
import gzip
import json
import math
import pathlib
from typing import Any


@dataclasses.dataclass
class Entry:
    """An operator or a collective, and the storages that are freed after it."""
    key: str
    name: str
    phase: str
    call: dict[str, Any]
    places: list[int] = dataclasses.field(default_factory=list)
    outputs: list[int] = dataclasses.field(default_factory=list)
    result_size: int = 0  # the number of elements in the first output
    freed: list[int] = dataclasses.field(default_factory=list)
    # The names of the operands that were mostly zero, or contained inf or NaN, during the warm-up. They are refilled
    # with random values before each call, because a GPU draws less power on such values and would run too fast.
    degenerate: set[str] = dataclasses.field(default_factory=set)

    @functools.cached_property
    def text(self) -> str:
        """Names the call for the user, such as aten.mm(float32[8, 64], float32[64, 2])."""
        tensors = [each["tensor"] for each in self.call.get("args", []) if isinstance(each, dict) and "tensor" in each]
        return f"{self.name}({', '.join(f'{dtype}{shape}' for dtype, shape, *_ in tensors[:4])})"


@dataclasses.dataclass
class Step:
    header: dict[str, Any]
    entries: list[Entry] = dataclasses.field(default_factory=list)
    # Maps each storage ID to its size in bytes and its memory category.
    storages: dict[int, tuple[int, str]] = dataclasses.field(default_factory=dict)
    allocated: set[int] = dataclasses.field(default_factory=set)  # the storages allocated within the step


def _operator(words: list[str], texts: list[str], calls: list[tuple[str, Any]]) -> Entry | None:
    after = words[words.index(">") + 1:]
    arguments = dict(word.split("=") for word in after if "=" in word)
    if "call" not in arguments:
        return None
    key, call = calls[int(arguments["call"])]
    outputs = [word.split(":") for word in after if "=" not in word]
    return Entry(key, texts[int(words[1])], words[3], call,
                 [int(number) for number in arguments.get("at", "").split(",") if number],
                 [int(output[0]) for output in outputs],
                 math.prod(int(size) for output in outputs[:1] for size in output[2].split("x") if size))


def _read_rank(lines: list[str]) -> Step:
    step, texts, group_sizes, is_predicted = Step(json.loads(lines[0])), [""], [], False
    calls: list[tuple[str, Any]] = []
    for line in lines[1:]:
        words = line.split(" ", 2 if line.startswith("call ") else -1)
        if words[0] == "text":
            texts.append(line[5:])
        elif words[0] == "call":
            calls.append((words[1], json.loads(words[2])))
        elif words[0] == "group":
            group_sizes.append(len(words) - 2)
        elif words[0] == "alloc":
            step.storages[int(words[1])] = int(words[2]), words[4]
            if is_predicted:
                step.allocated.add(int(words[1]))
        elif words[0] == "op" and (entry := _operator(words, texts, calls)):
            step.entries.append(entry)
        elif words[0] == "collective":
            kind, size, ranks = words[2], int(words[4]), group_sizes[int(words[3])]
            step.entries.append(Entry(f"{kind}:{size}:{ranks}", kind, "",
                                      {"bytes": size, "ranks": ranks, "dtype": words[5]},
                                      outputs=[int(number) for number in words[8:] if number.isdigit()]))
        elif words[0] == "free" and step.entries:
            step.entries[-1].freed.append(int(words[1]))
        elif words[0] == "step" and is_predicted:
            break
        is_predicted |= words[0] == "predicted"
    return step


def read_steps(file: str) -> list[Step]:
    """Reads the capture record `file`, and returns one Step per rank: the recorded training step that stepcast uses for
    its prediction."""
    data = pathlib.Path(file).read_bytes()
    text = (gzip.decompress(data) if data.startswith(b"\x1f\x8b") else data).decode()
    return [_read_rank(part.split("\n")) for part in text.split("\nrank ")[1:]]
