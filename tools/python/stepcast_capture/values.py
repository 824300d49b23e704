"""The real values of small fake tensors, so that code which depends on token IDs, masks or counts runs as on a GPU.

A value is known if it came from the CPU, or was computed from known values. Weights and activations are not known.
"""
from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable
from typing import Any

import torch
from torch._subclasses.fake_tensor import FakeTensor
from torch.utils._pytree import tree_map_only

Tensor = Any
MAX_INTEGERS, MAX_FLOATS = 1 << 21, 1 << 10
OVERWRITES = ("copy_", "fill_", "zero_")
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


def _is_small(tensor: Tensor) -> bool:
    is_real = tensor.dtype.is_floating_point or tensor.dtype.is_complex
    most = MAX_FLOATS if is_real else MAX_INTEGERS
    return bool(tensor.untyped_storage().nbytes() <= tensor.element_size() * most)


def _tests_finiteness(name: str, args: tuple[Any, ...]) -> bool:
    """Returns whether an operator tests for infinity or NaN. This includes comparisons of a tensor with itself or with
    infinity, which is how isfinite() and isinf() reach the dispatcher."""
    if name in ("eq", "ne"):
        return args[1] is args[0] or isinstance(args[1], float) and math.isinf(args[1])
    return name in ("isnan", "isinf")


class KnownValues:
    def __init__(self, on_even_routing: Callable[[], None], is_in_model: Callable[[], bool]) -> None:
        self._storages: dict[int, Any] = {}  # maps the address of a fake storage to a real CPU storage with its values
        self._on_even_routing, self._is_in_model = on_even_routing, is_in_model
        self._routed: set[int] = set()  # the storages whose values depend on the assumed, evenly balanced MoE routing
        # For tensors whose elements all have the same value: maps the storage address to that value (_follow_flags()).
        self._flags: dict[int, Any] = {}

    def forget(self, key: int) -> None:
        self._storages.pop(key, None)
        self._routed.discard(key)
        self._flags.pop(key, None)

    def knows(self, tensors: Iterable[Tensor]) -> bool:
        return all(not is_fake(tensor) or _key(tensor) in self._storages or not tensor.numel() for tensor in tensors)

    def get(self, tensor: Tensor) -> Tensor:
        """Returns the value of `tensor` on the CPU, or ones if it is not known."""
        if not is_fake(tensor):
            return tensor
        storage = self._storages.get(_key(tensor))
        if storage is None:
            return torch.ones((), dtype=tensor.dtype, device="cpu").expand(tensor.shape)
        value = torch.empty(0, dtype=tensor.dtype, device="cpu")
        return value.set_(storage, tensor.storage_offset(), tensor.shape, tensor.stride())

    def read(self, tensor: Tensor) -> Tensor:
        """Returns the tensor's value on the CPU when the script itself reads it, as in float(tensor). Unlike get(), it
        warns if the value depends on the assumption that MoE routing spreads tokens evenly over the experts."""
        # Do not warn for a floating-point value, such as an accuracy, since it does not change the step's work.
        if is_fake(tensor) and _key(tensor) in self._routed and not tensor.is_floating_point():
            self._on_even_routing()
        return self.get(tensor)

    def put(self, tensor: Tensor, value: Tensor, of_any_size: bool = False) -> None:
        if is_fake(tensor) and not self.knows([tensor]) and (of_any_size or _is_small(tensor)):
            size = tensor.untyped_storage().nbytes()
            self._storages[_key(tensor)] = torch.zeros(size, dtype=torch.uint8, device="cpu").untyped_storage()
        if self._flags and is_fake(tensor):
            self._flags.pop(_key(tensor), None)
        if self.knows([tensor]):
            self.get(tensor).copy_(value)

    def drop(self, tensors: Iterable[Tensor]) -> None:
        for tensor in filter(is_fake, tensors):
            self.forget(_key(tensor))

    def follow(self, func: Any, args: tuple[Any, ...], kwargs: dict[str, Any], inputs: list[Tensor],
               outputs: list[Tensor]) -> None:
        """Updates the known values after an operator. If its inputs are known and its outputs are small, computes the
        outputs on the CPU. Otherwise marks them as unknown."""
        name = func._opname
        if name in KEEPS_VALUES:
            return
        # Inside a model, treat topk or argmax of unknown scores as MoE routing, and spread the tokens evenly over the
        # experts. Outside a model, such operators are assumed only to compute an accuracy.
        if name in CHOOSES and outputs[-1].dtype == torch.int64 and not self.knows(inputs) and self._is_in_model():
            self._route_evenly(name, args, kwargs, outputs)
            return
        if self._follow_flags(func, args, kwargs, inputs, outputs[0]):
            return
        # Keep the values of a cast of a small integer tensor even if the result exceeds the size limit for floats,
        # since counts are often cast to float before they are summed.
        is_cast = name == "_to_copy" and not args[0].is_floating_point() and _is_small(args[0])
        needed = inputs[1:] if name in OVERWRITES else [] if name.startswith("new_") or "_like" in name else inputs
        if "empty" in name or name.startswith(("_foreach", "_fused")) or not self.knows(needed) or not (
                is_cast or all(map(_is_small, outputs))):
            self.drop(outputs)
            return
        values = self._computed(func, args, kwargs)
        if values is None:
            self.drop(outputs)
            return
        is_routed = any(is_fake(tensor) and _key(tensor) in self._routed for tensor in needed)
        for tensor, value in zip(outputs, values):
            self.put(tensor, value, is_cast)
            if is_routed and is_fake(tensor):
                self._routed.add(_key(tensor))

    def _route_evenly(self, name: str, args: tuple[Any, ...], kwargs: dict[str, Any], outputs: list[Tensor]) -> None:
        self.drop(outputs)
        indices, position = outputs[-1], CHOOSES[name]
        dim = args[position] if len(args) > position else kwargs.get("dim", -1)
        if _is_small(indices) and isinstance(dim, int) and args[0].dim() and args[0].is_floating_point():
            self.put(indices, (torch.arange(indices.numel(), device="cpu") % args[0].shape[dim]).view(indices.shape))
            self._routed.add(_key(indices))

    def _follow_flags(self, func: Any, args: tuple[Any, ...], kwargs: dict[str, Any], inputs: list[Tensor],
                      output: Tensor) -> bool:
        """Tracks large tensors whose elements all have the same value, by computing with a single element. Returns
        whether `output` is such a tensor. They arise from tests for infinity or NaN, since all values are assumed
        finite, and from the zeros with which an MoE router initializes its mask."""
        name = func._opname
        flags = [self._flags.get(_key(tensor)) for tensor in inputs if is_fake(tensor)] if self._flags else []
        if _tests_finiteness(name, args):
            value = name == "eq" and args[1] is args[0] or name == "ne" and args[1] is not args[0]
        elif name == "zeros_like" and output.dim() == 2 and not _is_small(output) and self._is_in_model():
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

    def _computed(self, func: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> list[Tensor] | None:
        def copy_of(tensor: Tensor) -> Tensor:
            return self.get(tensor).clone() if func._schema.is_mutable else self.get(tensor)

        args, kwargs = tree_map_only(FakeTensor, copy_of, (args, kwargs))
        kwargs.pop("generator", None)
        if "device" in kwargs:
            kwargs["device"] = torch.device("cpu")
        if func._opname == "histc":  # Convert to double, since the CPU kernel of histc takes only floats.
            args = (args[0].double(), *args[1:])
        try:
            return tensors_in([func(*args, **kwargs)]) or None
        except (RuntimeError, IndexError):  # The operator cannot run on the CPU, so its outputs stay unknown.
            return None
