"""Marker classes that select FlashAttention in the `op` argument of memory_efficient_attention()."""


class FwOp:
    pass


class BwOp:
    pass
