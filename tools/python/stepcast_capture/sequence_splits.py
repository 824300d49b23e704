"""Recognizes context parallelism by its data flow, whatever its process group is called.

A collective splits sequences if its result reaches attention as a query, key or value without passing through a GEMM.
This holds for the all-to-all of Ulysses, for gathered keys and values, and for the messages of ring attention. It does
not hold for gathered weights, dispatched MoE tokens, or the activations of a pipeline or of tensor parallelism.
"""
from __future__ import annotations

import math
import re
from collections.abc import Iterable

from stepcast_capture.log import Allocation, Operator
from stepcast_capture.recorder import MIXES_VALUES

Route = tuple[str, str]  # the name of a process group, and a kind of collective
FUSED_ATTENTION = re.compile(r"aten\._(scaled_dot_product|(flash|efficient)_attention)|inductor\.flex_attention")


class SequenceSplits:
    def __init__(self) -> None:
        self.routes: set[Route] = set()  # the routes that are known to split sequences
        self._origins: dict[int, set[Route]] = {}  # maps an allocation ID to the routes from which its values came

    def add_result(self, route: Route, written: Iterable[Allocation]) -> None:
        for allocation in written:
            self._origins[allocation.number] = {route, *self._origins.get(allocation.number, ())}

    def add_operator(self, operator: Operator) -> None:
        if operator.site.phase != "forward":
            self._origins.clear()
        if not self._origins:
            return
        origins = [self._origins.get(facts[0], set()) for facts in operator.inputs]
        if FUSED_ATTENTION.match(operator.name):
            self.routes.update(*origins[:3])
        elif operator.name in ("aten.bmm", "aten.baddbmm"):  # Unfused attention multiplies queries by keys.
            self.routes.update(route for route in origins[-2] & origins[-1] if route[1] == "all_to_all")
        received = sum(math.prod(facts[2]) for facts, routes in zip(operator.inputs, origins) if routes)
        for facts in operator.outputs:
            # A small input, such as the gathered weight of a norm, does not make the result a received tensor.
            if received and 2 * received >= math.prod(facts[2]) and not MIXES_VALUES.search(operator.name):
                self._origins[facts[0]] = set().union(*origins)
            elif not operator.name.endswith("_"):
                self._origins.pop(facts[0], None)
