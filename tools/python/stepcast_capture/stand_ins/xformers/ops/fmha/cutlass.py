"""Marker classes that select the CUTLASS kernel in the `op` argument of memory_efficient_attention()."""


class FwOp:
    pass


class BwOp:
    pass
