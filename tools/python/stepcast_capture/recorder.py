"""Defines Recorder, the base of the dispatch modes that record every operator, and its subclass for CPU ranks."""
from __future__ import annotations

import functools
import inspect
import re
import threading
from collections.abc import Callable
from typing import Any

import torch
from torch._subclasses.fake_tensor import FakeTensor
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils._pytree import tree_map_only

from stepcast_capture.call_site import CallSite, CallSites, source_line
from stepcast_capture.calls import Call, described
from stepcast_capture.guesses import Findings
from stepcast_capture.log import Log, Operator
from stepcast_capture.sparse import dense_parts, touched_parts
from stepcast_capture.threads import OtherThreads
from stepcast_capture.values import KnownValues, tensors_in
from stepcast_capture.workspaces import Workspaces

Tensor = Any
Arguments = tuple[Any, ...]
Keywords = dict[str, Any]
LAUNCHES_NOTHING = ("_unsafe_view", "unsafe_split", "unsafe_split_with_sizes", "lift_fresh")
# The recorder marks tensors that were reduced across ranks (Allocation.is_reduced). Operators pass the mark on to their
# outputs, so an all-reduced gradient keeps it after a copy, cast or scaling. The operators that match this pattern do
# not pass it on.
MIXES_VALUES = re.compile(r"mm|convolution|attention")


@functools.cache
def _schema_of(func: Any) -> tuple[list[str], list[str]]:
    """Returns the names of all arguments, and of those that the operator writes."""
    arguments = func._schema.arguments
    return [a.name for a in arguments], [a.name for a in arguments if a.alias_info and a.alias_info.is_write]


def dispatches_itself(kind: Any) -> bool:
    """Returns whether the tensor subclass `kind` has its own __torch_dispatch__, as DTensor does. Returns False for
    FakeTensor and for lazy parameters."""
    return kind is not FakeTensor and kind.__torch_dispatch__ is not torch.Tensor.__torch_dispatch__


def is_collective(func: Any) -> bool:
    return "c10d" in func.namespace or func.namespace == "_dtensor" and func._opname == "shard_dim_alltoall"


def named_arguments(func: Any, args: Arguments, kwargs: Keywords) -> Keywords:
    return {**dict(zip(_schema_of(func)[0], args)), **kwargs}


def _is_integral(value: Any) -> bool:
    """Returns whether `value` is one to three int64 numbers. PyTorch also takes uint64 ones, as a hash uses them."""
    items = value if isinstance(value, (list, tuple)) else [value]
    return 0 < len(items) < 4 and all(isinstance(item, int) and item < 1 << 63 for item in items)


def hide_from_dynamo(function: Any) -> None:
    """Keeps torch.compile from tracing `function` and its callees, when they are called between compiled graphs."""
    frames = torch._C._dynamo.eval_frame
    skip = frames._FrameExecStrategy(frames._FrameAction.SKIP, frames._FrameAction.SKIP)
    frames.set_code_exec_strategy(inspect.unwrap(function).__code__, skip)


class Recorder(TorchDispatchMode):
    supports_higher_order_operators = True

    def __init__(self, log: Log, sites: CallSites, findings: Findings) -> None:
        super().__init__()
        self.log, self.sites, self.findings = log, sites, findings
        self.values = KnownValues(lambda: findings.warn(
            "guessed_routing", "the choices of a router are not known, so every expert was given equally many"),
            lambda: not log.is_in_other_thread() and bool(sites.here().module))
        self.run_collective: Callable[[Any, Arguments, Keywords], Any] | None = None
        self.on_operator: Callable[[Operator, list[Tensor], list[Tensor]], None] = lambda *operator: None
        self._other_threads = OtherThreads()
        self.workspaces: Workspaces | None = None  # tracks the workspace memory of GPU libraries; None on CPU ranks
        for entry in (type(self).__torch_dispatch__, Recorder.record, CallSites.here):
            hide_from_dynamo(entry)

    @classmethod
    def ignore_compile_internals(cls) -> bool:
        return True

    def run_unrecorded(self, func: Any, args: Arguments, kwargs: Keywords) -> Any:
        """Runs an operator on this recorder's device without recording it, and returns its result."""
        return func(*args, **kwargs)

    def record(self, name: str, inputs: list[Tensor], outputs: list[Tensor], arguments: Keywords,
               call: tuple[dict[str, Any], Arguments, Keywords] | None = None) -> None:
        """Records one operator. `call` identifies the code that ran and its arguments, for replaying it."""
        if self.log.is_in_other_thread() and torch._C._current_graph_task_id() != -1:
            self.log.training_thread = threading.get_ident()
        if not self.log.is_in_other_thread():
            self._other_threads.catch_up(inputs)
            self._add(name, self.sites.here(), inputs, outputs, arguments, call)
            return
        source, stream = source_line(), self.log.stream
        # An operator may wait forever, as that of a thread which logs metrics does. It reads substitutes, so that it
        # does not keep the tensors of a step alive.
        written = list(map(self.log.allocation_of, outputs))
        substitutes = {id(each): self.run_unrecorded(each.new_empty_strided, (each.shape, each.stride()), {})
                       for each, allocation in zip(inputs, map(self.log.allocation_of, inputs))
                       if allocation and allocation.category != "parameters" and allocation not in written}
        inputs, call = tree_map_only(torch.Tensor, lambda each: substitutes.get(id(each), each), (inputs, call))

        def add_on_its_stream() -> None:
            own, self.log.stream = self.log.stream, stream
            self._add(name, self.sites.in_other_thread(source), inputs, outputs, arguments, call)
            self.log.stream = own

        self._other_threads.defer(outputs, add_on_its_stream)

    def _add(self, name: str, site: CallSite, inputs: list[Tensor], outputs: list[Tensor], arguments: Keywords,
             call: tuple[dict[str, Any], Arguments, Keywords] | None) -> None:
        operator = self.log.add_operator(name, site, inputs, outputs, arguments)
        if self.workspaces:
            self.workspaces.add(name, site, inputs, outputs, arguments)
        if call and site.phase != "setup":
            operator.call = self._call_of(*call)
        if not MIXES_VALUES.search(name) and any(a and a.is_reduced for a in map(self.log.allocation_of, inputs)):
            for allocation in filter(None, map(self.log.allocation_of, outputs)):
                allocation.is_reduced = True
        self.on_operator(operator, inputs, outputs)

    def record_operator(self, func: Any, args: Arguments, kwargs: Keywords, inputs: list[Tensor],
                        result: Any) -> list[Tensor]:
        """Records an operator that reached PyTorch's dispatcher, unless it launches no kernel, as with a view. Returns
        the tensors that the operator writes."""
        if func.is_view or func._opname in LAUNCHES_NOTHING or func.namespace in ("prim", "profiler") or \
                torch.Tag.inplace_view in func.tags:
            return []
        named = named_arguments(func, args, kwargs)
        written = tensors_in(named.get(argument) for argument in _schema_of(func)[1])
        outputs = written + [tensor for tensor in tensors_in([result])
                             if self.log.is_on_device(tensor) and not any(tensor is each for each in written)]
        if any(tensor.is_sparse for tensor in (*inputs, *outputs)):
            if not func._opname.startswith("_sparse_coo_tensor"):
                self.record(f"sparse.{func._opname}", *touched_parts(inputs, outputs), {})
            self.values.drop(dense_parts(outputs))
            return []
        if any(tensor.numel() for tensor in outputs):
            self.record(f"{func.namespace}.{func._opname}", [t for t in inputs if t is not named.get("out")], outputs,
                        {key: value for key, value in named.items() if _is_integral(value)},
                        ({"op": str(func)}, args, kwargs))
        return outputs

    def _call_of(self, code: dict[str, Any], args: Arguments, kwargs: Keywords) -> Call:
        tensors: list[Tensor] = []
        call = Call({**code, "args": described(args, tensors),
                     "kwargs": {key: described(value, tensors) for key, value in kwargs.items()}})
        for tensor in tensors:
            allocation = self.log.allocation_of(tensor)
            call.places += (allocation.number, tensor.storage_offset()) if allocation else (0, 0)
        return call


def is_plain_cpu_tensor(tensor: Tensor) -> bool:
    return type(tensor) in (torch.Tensor, torch.nn.Parameter) and tensor.is_cpu and tensor.layout == torch.strided


class RealCpu(Recorder):
    """The recorder for CPU ranks. It executes every operator, since the model's tensors cannot be told apart from input
    data when both are on the CPU. Only the other ranks are faked."""

    def __torch_dispatch__(self, func: Any, types: Any, args: Arguments = (), kwargs: Keywords | None = None) -> Any:
        kwargs = kwargs or {}
        if any(map(dispatches_itself, types)):
            return NotImplemented
        if isinstance(func, torch._ops.HigherOrderOperator):
            with self:
                return args[0](*args[1:], **kwargs) if func.__name__ == "inductor_compiled_code" else NotImplemented
        if is_collective(func) and self.run_collective:
            return self.run_collective(func, args, kwargs)
        result, inputs = func(*args, **kwargs), tensors_in((*args, *kwargs.values()))
        if all(map(is_plain_cpu_tensor, inputs)):
            self.record_operator(func, args, kwargs, inputs, result)
        return result
