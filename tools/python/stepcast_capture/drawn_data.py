"""Observes what data loaders read: how many samples, from how many shards, and a hash of the first ones."""
from __future__ import annotations

import dataclasses
import hashlib
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import torch
from torch.utils._python_dispatch import _disable_current_modes
from torch.utils.data._utils import fetch

from stepcast_capture.patching import Call, replaces
from stepcast_capture.recorder import is_plain_cpu_tensor

SOURCE = "_stepcast_source"  # the attribute of a DataLoader, and of its fetchers, that holds their Source
SHARD_COUNT = re.compile(r"_?(num_replicas|num_processes|(dp_|data_)?world_size|(dp|data_parallel)_size)")
WRAPS = ("batch_sampler", "sampler", "dataset", "_distributed")  # the attributes of inner samplers and datasets
MAX_LEVELS, MAX_HASHED_ELEMENTS = 4, 1 << 16


@dataclasses.dataclass(eq=False)
class Source:
    """One DataLoader."""
    shards: int = 0  # the number of ranks among which its sampler or dataset says that it is divided; 0 if neither does
    has_standard_sampler: bool = False  # whether PyTorch or Accelerate states `shards`, so that its meaning is known
    first_draw: str | None = None  # the hash of its first samples


def _source_of(part: Any, level: int = 0) -> Source:
    members = getattr(part, "__dict__", {})
    for name, value in members.items():
        if type(value) is int and SHARD_COUNT.fullmatch(name):
            is_standard = type(part) is torch.utils.data.DistributedSampler or \
                type(part).__module__ == "accelerate.data_loader"
            return Source(value, is_standard)
    inner = (_source_of(members[name], level + 1) for name in WRAPS if name in members and level < MAX_LEVELS)
    return next((source for source in inner if source.shards), Source())


def _contents(value: Any, level: int = 0) -> Iterator[bytes]:
    if isinstance(value, torch.Tensor):
        if is_plain_cpu_tensor(value):
            yield repr(value.detach().flatten()[::value.numel() // MAX_HASHED_ELEMENTS + 1].tolist()).encode()
    elif isinstance(value, (str, bytes, int, float)):
        yield repr(value).encode()
    elif hasattr(type(value), "tobytes"):  # NumPy's arrays and Pillow's images
        yield value.tobytes()
    elif level < MAX_LEVELS:
        members = value if isinstance(value, (Mapping, list, tuple)) else getattr(value, "__dict__", ())
        for item in members.values() if isinstance(members, Mapping) else members:
            yield from _contents(item, level + 1)


def _tokens_of(value: Any, level: int = 0) -> int:
    """Returns the length of the longest sequence of integers in a sample, or 0 if it has none, as before tokenizing."""
    if hasattr(value, "dtype"):
        return len(value) if getattr(value, "ndim", 0) == 1 and "int" in str(value.dtype) else 0
    if isinstance(value, list) and value and isinstance(value[0], int):
        return len(value)
    items = value.values() if isinstance(value, Mapping) else value if isinstance(value, (list, tuple)) else ()
    return max((_tokens_of(item, level + 1) for item in items), default=0) if level < 2 else 0


def hash_of(samples: list[Any]) -> str:
    """Returns a hash of the first `samples`, or "" if it would not identify them: their values are not readable, or are
    all equal, as in a benchmark."""
    with _disable_current_modes():
        parts = [b" ".join(_contents(sample)) for sample in samples[:8]]
    is_constant = len(set(parts)) == 1 if len(parts) > 1 else len(set(re.findall(rb"[^\s,\[\]]+", b"".join(parts)))) < 3
    return "" if is_constant else hashlib.sha256(b"\n".join(parts)).hexdigest()


def observe(on_first_draw: Callable[[str], None], on_draw: Callable[[Source, int, int], None]) -> None:
    """Calls `on_draw(source, samples, tokens)` for each batch that a DataLoader reads, and `on_first_draw(hash)` for
    its first."""
    # A fetcher knows only its dataset, so map the id() of each dataset to the loader that last began to read it.
    sources: dict[int, Source] = {}

    @replaces(torch.utils.data.dataloader._BaseDataLoaderIter, "__init__")
    def with_source(call: Call, loader: Any) -> None:
        call()
        sources[id(loader.dataset)] = vars(loader).setdefault(SOURCE, _source_of(loader))

    def counted(call: Call, possibly_batched_index: Any) -> Any:
        fetcher = call.args[0]
        if not fetcher.auto_collation:
            return call()
        source = vars(fetcher).setdefault(SOURCE, sources.get(id(fetcher.dataset)) or Source())
        collate, count, tokens = fetcher.collate_fn, len(possibly_batched_index), 0

        def read_and_collate(samples: Any) -> Any:
            nonlocal count, tokens
            if isinstance(fetcher, fetch._IterableDatasetFetcher):  # The dataset may end within this batch.
                count = len(samples)
            tokens = sum(map(_tokens_of, samples)) if isinstance(samples, list) else 0
            if source.first_draw is None:
                source.first_draw = hash_of(samples if isinstance(samples, list) else [samples])
                on_first_draw(source.first_draw)
            return collate(samples)

        fetcher.collate_fn = read_and_collate
        try:
            batch = call()  # Fetch before counting, since an exhausted iterable dataset raises StopIteration.
        finally:
            fetcher.collate_fn = collate
        on_draw(source, count, tokens)
        return batch

    for kind in (fetch._MapDatasetFetcher, fetch._IterableDatasetFetcher):
        replaces(kind, "fetch")(counted)
