"""Writes one rank's section of a capture file (tools/manual/capture-format.md)."""
from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from typing import Any

from stepcast_capture.collectives import Group
from stepcast_capture.log import Allocation, Entry, Operator, SourcedWords, TensorFacts
from stepcast_capture.settings import printable
from stepcast_capture.steps import Step

# The kinds of log entries that are written for the whole run, not only for the step whose time is predicted. They are
# needed to replay the memory allocator.
MEMORY_LINES = ("free", "used", "empty_cache", "step")


class _Texts(dict[str, int]):
    def __missing__(self, text: str) -> int:
        return self.setdefault(text, len(self))


def _tensor_word(facts: TensorFacts) -> str:
    storage, dtype, shape, size, layout = facts
    return f"{storage}:{dtype}:{'x'.join(map(str, shape))}:{size}" + (f":{layout}" if layout else "")


def _argument_word(key: str, value: Any) -> str:
    return f"{key}=" + ",".join(str(int(item)) for item in (value if isinstance(value, (list, tuple)) else [value]))


def _words_of(entry: Entry, texts: _Texts, calls: _Texts) -> Iterable[Any]:
    if isinstance(entry, Allocation):
        return ("alloc", entry.number, entry.size, entry.stream, entry.category, texts[entry.operator],
                texts[entry.site.module], texts[entry.site.source])
    if isinstance(entry, Operator):
        repeat = {"call": calls[entry.call.line()], "at": entry.call.places} if entry.call else {}
        arguments = (_argument_word(key, value) for key, value in {**entry.arguments, **repeat}.items() if value != [])
        return ("op", texts[entry.name], entry.stream, entry.site.phase, texts[entry.site.module],
                *map(_tensor_word, entry.inputs), ">", *map(_tensor_word, entry.outputs),
                f"source={texts[entry.site.source]}", *arguments)
    return entry


def _entry_lines(entries: list[Entry], predicted: Step, texts: _Texts, calls: _Texts) -> Iterator[str]:
    was_sync = False
    for index, entry in enumerate(entries):
        if index == predicted.begin:
            yield "predicted"
        is_inside = predicted.begin <= index < predicted.end
        # `predicted` is the range of entries that is simulated as one step. It may span several optimizer steps, so
        # drop the step markers inside it.
        if is_inside and entry == ("step",) and index < predicted.end - 1:
            continue
        if not is_inside and isinstance(entry, tuple) and entry[0].startswith("sync"):
            if not was_sync:
                yield "sync_device"
            was_sync = True
        elif is_inside or isinstance(entry, Allocation) or isinstance(entry, tuple) and entry[0] in MEMORY_LINES:
            was_sync &= not (isinstance(entry, tuple) and entry[0] == "used")
            yield " ".join(map(str, _words_of(entry, texts, calls)))


def rank_text(header: dict[str, Any], groups: Iterable[Group], entries: list[Entry], predicted: Step) -> str:
    texts, calls = _Texts({"": 0}), _Texts()
    lines = list(_entry_lines(entries, predicted, texts, calls))
    # Store the source code locations of syncs and collectives in the header, not with each entry. Readers of format
    # version 1 ignore unknown header keys, but reject unknown fields in an entry.
    sources = [texts[each.source] for each in entries[predicted.begin:predicted.end] if isinstance(each, SourcedWords)]
    head = ["rank " + json.dumps({**header, "sources": " ".join(map(str, sources))})]
    head += [f"group {group.role} " + " ".join(map(str, group.ranks)) for group in groups]
    head += ["text " + " ".join(printable(text).split()) for text in texts if text]
    return "\n".join([*head, *calls, *lines]) + "\n"
