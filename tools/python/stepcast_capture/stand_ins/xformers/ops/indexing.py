"""Stand-ins for xFormers' indexing operators, which models use to implement stochastic depth."""
from __future__ import annotations

from typing import Any

import torch

Tensor = Any


def scaled_index_add(input: Tensor, index: Tensor, source: Tensor, scaling: Tensor = None,
                     alpha: float = 1.0) -> Tensor:
    return input.index_add(0, index, (source if scaling is None else source * scaling).to(input.dtype), alpha=alpha)


def index_select_cat(sources: list[Tensor], indices: list[Tensor]) -> Tensor:
    return torch.cat([source.index_select(0, index).flatten() for source, index in zip(sources, indices)])
