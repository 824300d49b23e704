"""The real values of small fake tensors, so that code which depends on token IDs, masks or counts runs as on a GPU.

A value is known if it came from the CPU, or was computed from known values. Weights and activations are not known.
Few of the larger floating-point tensors ever decide a mask or a count, so their values are deferred: they are computed
only when a small tensor or a shape depends on them.
"""
from __future__ import annotations

import math
import operator
import re
import weakref
from collections.abc import Callable, Iterable
from typing import Any

import torch
from torch._subclasses.fake_tensor import FakeTensor
from torch.utils._python_dispatch import _disable_current_modes
from torch.utils._pytree import tree_leaves, tree_map_only

Tensor = Any
MAX_INTEGERS, MAX_FLOATS = 1 << 21, 1 << 10
OVERWRITES = ("copy_", "fill_", "zero_")
RANDOM_FILLS = ("uniform_", "normal_", "bernoulli_", "exponential_", "random_")
NEVER_DEFERRED = re.compile(r"mm$|convolution|attention|dist|backward")  # These operators are slow on a CPU.
MAX_DEFERRED_DEPTH = 100  # A longer chain of deferred values is computed, which frees their operands.
MAX_DEFERRED_BYTES = 1 << 29  # If deferred values hold more host memory, the oldest ones become unknown.
# GradScaler operators that are treated as leaving all known values unchanged, since all gradients are assumed finite.
KEEPS_VALUES = ("_amp_foreach_non_finite_check_and_unscale_", "_amp_update_scale_")
# The operators with which an MoE router chooses experts, and the position of their argument `dim`.
CHOOSES = {"topk": 2, "max": 1, "min": 1, "argmax": 1, "argmin": 1}
# Operators through which _follow_flags() propagates constant values. Scripts use them to reduce the results of isinf()
# or isnan() on gradients to a single flag.
COMBINES_FLAGS = re.compile(r"_to_copy|logical_\w+|bitwise_\w+|mul|add|max|any|all|sum")


def tensors_in(items: Iterable[Any]) -> list[Tensor]:
    found = []
    for item in items:
        if isinstance(item, torch.Tensor):
            found.append(item)
        elif isinstance(item, (list, tuple)):
            found += tensors_in(item)
    return found


def is_fake(tensor: Tensor) -> bool:
    return type(tensor) is FakeTensor


def _key(tensor: Tensor) -> int:
    return id(tensor) if tensor.is_sparse else int(tensor.untyped_storage()._cdata)


def is_small(tensor: Tensor) -> bool:
    is_real = tensor.dtype.is_floating_point or tensor.dtype.is_complex
    most = MAX_FLOATS if is_real else MAX_INTEGERS
    return bool(tensor.untyped_storage().nbytes() <= tensor.element_size() * most)


def _can_defer(tensor: Tensor) -> bool:
    return is_fake(tensor) and tensor.untyped_storage().nbytes() <= tensor.element_size() * MAX_INTEGERS


def _is_learned(tensor: Tensor) -> bool:
    return tensor.requires_grad or isinstance(tensor, torch.nn.Parameter)


def _viewer(tensor: Tensor) -> Callable[[Any], Tensor]:
    """Returns a function that views a CPU storage as `tensor` views its own. It does not keep `tensor` alive."""
    dtype, layout = tensor.dtype, (tensor.storage_offset(), tensor.shape, tensor.stride())
    return lambda storage: torch.empty(0, dtype=dtype, device="cpu").set_(storage, *layout)


def _ones_like(tensor: Tensor) -> Tensor:
    return torch.ones((), dtype=tensor.dtype, device="cpu").expand(tensor.shape)


def _copy_of(tensor: Tensor) -> Tensor:
    """Returns a copy in a bytearray. The aligned blocks of clone() are not reused by glibc for copies of equal size."""
    buffer = torch.frombuffer(bytearray(tensor.nbytes + tensor.element_size()), dtype=tensor.dtype)  # never empty
    return buffer[:-1].view(tensor.shape).copy_(tensor)


def _zeros(size: int) -> Any:
    return torch.zeros(size, dtype=torch.uint8, device="cpu").untyped_storage()


class _Deferred:
    """A value that is computed once, when it is first needed. It is None if it or one of `needs` cannot be computed."""

    def __init__(self, compute: Callable[..., Any], *needs: _Deferred) -> None:
        self._pending: tuple[Callable[..., Any], tuple[_Deferred, ...]] | None = compute, needs
        self._value: Any = None
        self._depth: int = 1 + max((each._depth for each in needs), default=0)
        if self._depth > MAX_DEFERRED_DEPTH:
            self.get()

    def get(self) -> Any:
        if self._pending:
            (compute, needs), self._pending, self._depth = self._pending, None, 0
            operands = list(map(_Deferred.get, needs))
            self._value = None if any(each is None for each in operands) else compute(*operands)
        return self._value


def tests_finiteness(name: str, args: tuple[Any, ...]) -> bool:
    """Returns whether an operator tests for infinity or NaN. This includes comparisons of a tensor with itself or with
    infinity, which is how isfinite() and isinf() reach the dispatcher."""
    if name in ("eq", "ne"):
        return args[1] is args[0] or isinstance(args[1], float) and math.isinf(args[1])
    return name in ("isnan", "isinf")


class KnownValues:
    def __init__(self, on_even_routing: Callable[[], None], is_in_model: Callable[[], bool]) -> None:
        self._storages: dict[int, Any] = {}  # maps the address of a fake storage to a real CPU storage with its values
        self._deferred: dict[int, _Deferred] = {}  # the same mapping for CPU storages that are not yet computed
        self._deferred_bytes = 0
        self._unwritten: set[int] = set()  # the storages that torch.empty() has made, until something writes them
        self._on_even_routing, self._is_in_model = on_even_routing, is_in_model
        self._routed: set[int] = set()  # the storages whose values depend on the assumed, evenly balanced MoE routing
        # For tensors whose elements all have the same value: maps the storage address to that value (_follow_flags()).
        self._flags: dict[int, Any] = {}

    def forget(self, key: int) -> None:
        self._storages.pop(key, None)
        self._deferred.pop(key, None)
        self._routed.discard(key)
        self._unwritten.discard(key)
        self._flags.pop(key, None)

    def knows(self, tensors: Iterable[Tensor]) -> bool:
        return all(not is_fake(tensor) or _key(tensor) in self._storages or not tensor.numel() for tensor in tensors)

    def resolve(self, tensors: Iterable[Tensor]) -> None:
        """Computes the deferred values among `tensors`, which are then known."""
        for key in map(_key, filter(is_fake, tensors)):
            if key in self._deferred:
                with _disable_current_modes():
                    if (storage := self._deferred.pop(key).get()) is not None:
                        self._storages[key] = storage.clone()  # Deferred operators may still read the original.

    def get(self, tensor: Tensor) -> Tensor:
        """Returns the value of `tensor` on the CPU, or ones if it is not known."""
        if not is_fake(tensor):
            return tensor
        storage = self._storages.get(_key(tensor))
        return _ones_like(tensor) if storage is None else _viewer(tensor)(storage)

    def read(self, tensor: Tensor) -> Tensor:
        """Returns the tensor's value on the CPU when the script itself reads it, as in float(tensor). Unlike get(), it
        warns if the value depends on the assumption that MoE routing spreads tokens evenly over the experts."""
        # Do not warn for a floating-point value, such as an accuracy, since it does not change the step's work.
        if is_fake(tensor) and _key(tensor) in self._routed and not tensor.is_floating_point():
            self._on_even_routing()
        self.resolve([tensor])
        return self.get(tensor)

    def put(self, tensor: Tensor, value: Tensor, of_any_size: bool = False) -> None:
        if is_fake(tensor) and is_small(tensor):
            self.resolve([tensor])  # It may be an integer view of deferred floats.
        if is_fake(tensor) and not self.knows([tensor]) and (of_any_size or is_small(tensor)):
            # Writing a slice must not make the unknown values around it known.
            if tensor.nbytes >= (size := tensor.untyped_storage().nbytes()) or _key(tensor) in self._unwritten:
                self._storages[_key(tensor)] = _zeros(size)
        if self._flags and is_fake(tensor):
            self._flags.pop(_key(tensor), None)
        if self.knows([tensor]):
            self.get(tensor).copy_(value)
        elif _can_defer(tensor) and not _is_learned(tensor) and not _is_learned(value):
            self._put_deferred(tensor, self._snapshot(value))
        else:
            self.drop([tensor])

    def drop(self, tensors: Iterable[Tensor]) -> None:
        for tensor in filter(is_fake, tensors):
            self.forget(_key(tensor))

    def follow(self, func: Any, args: tuple[Any, ...], kwargs: dict[str, Any], inputs: list[Tensor],
               outputs: list[Tensor]) -> None:
        """Updates the known values after an operator. If its inputs are known and its outputs are small, computes the
        outputs on the CPU. Otherwise defers them, or marks them as unknown."""
        name = func._opname
        if name in KEEPS_VALUES:
            return
        if "batch_norm" in name:  # Its schema does not declare that it writes the running statistics.
            self.drop(inputs[1:])
        # Inside a model, treat topk or argmax of unknown scores as MoE routing, and spread the tokens evenly over the
        # experts. Outside a model, such operators are assumed only to compute an accuracy.
        if name in CHOOSES and outputs[-1].dtype == torch.int64 and not self.knows(inputs) and \
                not self._can_compute(inputs) and self._is_in_model():
            self._route_evenly(name, args, kwargs, outputs)
            return
        if self._follow_flags(func, args, kwargs, inputs, outputs[0]):
            return
        # Keep the values of a cast of a small integer tensor even if the result exceeds the size limit for floats,
        # since counts are often cast to float before they are summed.
        is_cast = name == "_to_copy" and not args[0].is_floating_point() and is_small(args[0])
        read = inputs[:len(inputs) - sum(each.is_out for each in func._schema.arguments)] if kwargs else inputs
        needed = read[1:] if name in OVERWRITES else [] if name.startswith("new_") or "_like" in name else read
        is_routed = any(is_fake(tensor) and _key(tensor) in self._routed for tensor in needed)
        if "empty" in name:
            self.drop(outputs)
            self._unwritten.update(map(_key, outputs))
        elif name.startswith(("_foreach", "_fused")):
            self.drop(outputs)
        elif not self.knows(needed) or not (is_cast or all(map(is_small, outputs))):
            self._defer(func, args, kwargs, inputs[1:] if name in RANDOM_FILLS else needed, outputs)
        elif values := _computed(func, self._seed(func, kwargs), *tree_map_only(FakeTensor, self.get, (args, kwargs))):
            for tensor, value in zip(outputs, values):
                self.put(tensor, value, is_cast)
        else:
            self.drop(outputs)
        if is_routed:
            self._routed.update(key for key in map(_key, outputs) if key in self._storages or key in self._deferred)

    def _seed(self, func: Any, kwargs: dict[str, Any]) -> int | None:
        """Advances the generator of a random operator, and returns a seed for it. Returns None for other operators."""
        if torch.Tag.nondeterministic_seeded not in func.tags:
            return None
        generator = kwargs.get("generator") or torch.cuda.default_generators[0]
        seed = int(torch._C.Generator.initial_seed(generator))
        torch._C.Generator.manual_seed(generator, seed + 1)
        return seed

    def _can_compute(self, tensors: list[Tensor]) -> bool:
        # Count elements too, since a small storage may be expanded, as the gradient of a sum is.
        return all((self.knows([each]) or _key(each) in self._deferred) and not _is_learned(each) and
                   each.numel() <= MAX_INTEGERS for each in tensors)

    def _counted(self, tensor: Tensor) -> Tensor:
        """Returns `tensor`, whose storage counts against MAX_DEFERRED_BYTES for as long as it lives."""
        def add(size: int) -> None:
            self._deferred_bytes += size

        storage = tensor.untyped_storage()
        add(storage.nbytes())
        weakref.finalize(storage, add, -storage.nbytes())
        return tensor

    def _snapshot(self, tensor: Tensor) -> _Deferred:
        """Returns the present value of `tensor`, which later writes do not change, or ones if it has none."""
        if is_fake(tensor) and _key(tensor) in self._deferred:
            return _Deferred(_viewer(tensor), self._deferred[_key(tensor)])
        value = self._counted(_copy_of(self.get(tensor))) if self._can_compute([tensor]) else _ones_like(tensor)
        return _Deferred(lambda: value)

    def _put_deferred(self, tensor: Tensor, value: _Deferred) -> None:
        key, size, view = _key(tensor), tensor.untyped_storage().nbytes(), _viewer(tensor)
        if tensor.nbytes == size:
            self.forget(key)
            while self._deferred and self._deferred_bytes > MAX_DEFERRED_BYTES:
                self.forget(next(iter(self._deferred)))
            self._deferred[key] = _Deferred(lambda new: self._counted(view(_zeros(size)).copy_(new)).untyped_storage(),
                                            value)
            return
        # Write a slice at once, since deferring it would copy the whole storage for each slice.
        self.resolve([tensor])
        if self.knows([tensor]) and (new := value.get()) is not None:
            self.put(tensor, new)
        else:
            self.forget(key)

    def _defer(self, func: Any, args: tuple[Any, ...], kwargs: dict[str, Any], needed: list[Tensor],
               outputs: list[Tensor]) -> None:
        """Defers an operator that depends on no weight, and computes it at once if one of its outputs is small."""
        if not self._can_compute(needed) or not all(map(_can_defer, outputs)) or any(map(_is_learned, outputs)) or \
                func.namespace != "aten" or NEVER_DEFERRED.search(func._opname):
            self.drop(outputs)
            return
        operands = tree_map_only(torch.Tensor, self._snapshot, (args, kwargs))
        # Draw the seed now, so that activation checkpointing gets the same numbers when it repeats the operator.
        seed = self._seed(func, kwargs)

        def compute(*_: Tensor) -> list[Tensor] | None:
            values = _computed(func, seed, *tree_map_only(_Deferred, _Deferred.get, operands))
            return values if values and [value.shape for value in values] == shapes else None

        shapes = [tensor.shape for tensor in outputs]
        results = _Deferred(compute, *(each for each in tree_leaves(operands) if isinstance(each, _Deferred)))
        for index, tensor in enumerate(outputs):
            self._put_deferred(tensor, _Deferred(operator.itemgetter(index), results))
        self.resolve(filter(is_small, outputs))

    def _route_evenly(self, name: str, args: tuple[Any, ...], kwargs: dict[str, Any], outputs: list[Tensor]) -> None:
        self.drop(outputs)
        indices, position = outputs[-1], CHOOSES[name]
        dim = args[position] if len(args) > position else kwargs.get("dim", -1)
        if is_small(indices) and isinstance(dim, int) and args[0].dim() and args[0].is_floating_point():
            self.put(indices, (torch.arange(indices.numel(), device="cpu") % args[0].shape[dim]).view(indices.shape))
            self._routed.add(_key(indices))

    def _follow_flags(self, func: Any, args: tuple[Any, ...], kwargs: dict[str, Any], inputs: list[Tensor],
                      output: Tensor) -> bool:
        """Tracks large tensors whose elements all have the same value, by computing with a single element. Returns
        whether `output` is such a tensor. They arise from tests for infinity or NaN, since all values are assumed
        finite, and from the zeros with which an MoE router initializes its mask."""
        name = func._opname
        flags = [self._flags.get(_key(tensor)) for tensor in inputs if is_fake(tensor)] if self._flags else []
        if tests_finiteness(name, args):
            if output.dim() and self._can_compute(inputs):
                return False  # Known masks and labels hold real infinities and NaNs, unlike a loss or a norm.
            value = name == "eq" and args[1] is args[0] or name == "ne" and args[1] is not args[0]
        elif name == "zeros_like" and output.dim() == 2 and not is_small(output) and self._is_in_model():
            value = False
        elif flags and None not in flags and COMBINES_FLAGS.fullmatch(name) and not (name == "sum" and flags[0]):
            def element(tensor: Tensor) -> Tensor:
                return torch.full([1] * tensor.dim(), self._flags[_key(tensor)], dtype=tensor.dtype, device="cpu")
            value = tensors_in([func(*tree_map_only(FakeTensor, element, args),
                                     **{key: each for key, each in kwargs.items() if key != "device"})])[0].item()
        else:
            return False
        self.drop([output])
        self.put(output, torch.tensor(value, device="cpu"))
        self._flags[_key(output)] = value
        return True


def _computed(func: Any, seed: int | None, args: tuple[Any, ...], kwargs: dict[str, Any]) -> list[Tensor] | None:
    """Runs an operator on CPU tensors, which it leaves unchanged. Returns None if it cannot run there."""
    if func._schema.is_mutable:
        args, kwargs = tree_map_only(torch.Tensor, torch.clone, (args, kwargs))
    if "generator" in kwargs:
        kwargs["generator"] = None
    if "device" in kwargs:
        kwargs["device"] = torch.device("cpu")
    if func._opname == "histc":  # Convert to double, since the CPU kernel of histc takes only floats.
        args = (args[0].double(), *args[1:])
    if seed is not None:
        state = torch.default_generator.get_state()
        torch.default_generator.manual_seed(seed)
    try:
        return tensors_in([func(*args, **kwargs)]) or None
    except (RuntimeError, IndexError):
        return None
    finally:
        if seed is not None:
            torch.default_generator.set_state(state)
