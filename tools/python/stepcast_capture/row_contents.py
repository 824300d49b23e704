"""Reads from the values of a model's inputs whether a row holds several sequences, or a sample has several rows."""
from __future__ import annotations

from typing import Any

Tensor = Any
LEAST_SHARED_TOKENS = 4


def packed_sequences(tokens: Tensor, others: list[Tensor]) -> int:
    """Returns the number of sequences in `tokens`, if one of the other integer inputs marks their boundaries, and
    otherwise 0. Such inputs are recognized by their values, since they have many names and may be positional."""
    for other in others:
        values = other.long().flatten()
        if len(values) < 2 or values[0] != 0:
            continue
        steps = values.diff()
        # Cumulative lengths, such as cu_seqlens, rise to the number of tokens. They may be padded with that number.
        if values[-1] == tokens.numel() and len(values) < tokens.numel() and steps.min() >= 0:
            return int((steps > 0).sum())
        # Positions, such as position_ids, count up from 0 in each sequence. Those of padding do not count up.
        if other.shape == tokens.shape and steps.max() == 1 and 2 * (steps == 1).sum() > len(steps):
            return int(((values[:-1] == 0) & (steps == 1)).sum())
    return 0


def are_positions(ids: Tensor) -> bool:
    """Returns whether the rows of `ids` count up in steps of 1, apart from padding and the starts of sequences."""
    return bool(ids.long().diff().max() == 1)


def _shared_tokens(rows: Tensor, others: Tensor) -> Tensor:
    return (rows == others).cumprod(-1).sum(-1)


def has_shared_prompts(tokens: Tensor) -> bool:
    """Returns whether the rows form pairs or groups that begin with the same prompt, as in DPO and GRPO. A prefix that
    all rows have, such as a chat template or padding, does not count."""
    count = len(tokens)
    # The rows of a group are either half a batch apart, or adjacent.
    pairings = [(tokens[:count // 2], tokens[count // 2:])] if count % 2 == 0 and count > 2 else []
    pairings += [(tokens[::size], tokens[size - 1::size]) for size in range(2, count // 2 + 1) if count % size == 0]
    for first, second in pairings:
        within, between = _shared_tokens(first, second), _shared_tokens(first, second.roll(1, 0))
        longer = (within - between >= LEAST_SHARED_TOKENS).nonzero().flatten().tolist()
        # Padding on the left is a run of one token, whereas a prompt has several distinct ones.
        prompts = sum(len(first[row, between[row]:within[row]].unique()) >= LEAST_SHARED_TOKENS for row in longer)
        if 4 * prompts >= 3 * len(first):
            return True
    return False
