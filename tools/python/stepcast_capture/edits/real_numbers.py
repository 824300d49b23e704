"""Computes a rewritten piece of code and its original on the CPU, and compares their outputs and gradients.

The capture of a patched script calls compare() where the piece begins, so both versions get the script's own modules,
settings and masks. Every dimension and every count is cut to SIZE, and values that a capture lacks are random.
"""
from __future__ import annotations

import ast
import collections
import sys
import types
from typing import Any, NoReturn

import torch
from torch.utils._python_dispatch import TorchDispatchMode, _disable_current_modes, _get_current_dispatch_mode_stack

from stepcast_capture.edited_sources import NOT_CHECKED
from stepcast_capture.settings import UNSUPPORTED, fail

Tensor = Any
SIZE, MAX_CALLS, MAX_DEPTH = 8, 128, 3
# Relative errors. An EMA moves its tensors very little, and fp32 rounds a score by 5e-4 once -1e4 is added to it.
UPDATE_TOLERANCE, TOLERANCE = 1e-6, 2e-3
DIFFERS = "patch_differs"  # the code that patch_check.cpp reads
HALVES = (torch.float16, torch.bfloat16)
AS_CAPTURED, IN_EVALUATION = "", " in evaluation"
# These cases run in evaluation too, since SDPA uses its fused CPU kernel only without dropout.
MASK_FILLS = {" for a mask of zeros": 0, " for a mask of ones": 1}
_calls: collections.Counter[str] = collections.Counter()


def reject(reason: str, code: str) -> NoReturn:
    fail(reason, UNSUPPORTED, code)


class _Unused(Exception):
    """The patch would run the original statements."""


class _OnCpu(TorchDispatchMode):
    """Keeps a piece on the CPU and in fp32, even if it names a device or a 16-bit dtype."""

    def __torch_dispatch__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        return func(*args, **{key: torch.device("cpu") if key == "device" else
                              torch.float32 if key == "dtype" and value in HALVES else value
                              for key, value in (kwargs or {}).items()})


def _value_of(tensor: Tensor, known: Any) -> Tensor | None:
    if hasattr(tensor, "__tensor_flatten__"):
        return None
    return tensor if known is None else known.get(tensor) if known.knows([tensor]) else None


class _SmallCopy:
    """Copies the variables of a piece. Tensors that are the same memory in the script are so in the copy."""

    def __init__(self, known: Any, case: str, first_key: int, updates: bool) -> None:
        self._known, self._case, self._first_key, self._updates = known, case, first_key, updates
        self.tensors: dict[Any, Tensor] = {}
        self._objects: dict[int, Any] = {}

    def of(self, value: Any, depth: int = 0) -> Any:
        if isinstance(value, torch.Tensor):
            key = id(value) if hasattr(value, "__tensor_flatten__") else \
                (value.untyped_storage()._cdata, value.storage_offset(), value.shape, value.stride())
            if key not in self.tensors:
                self.tensors[key] = self._tensor(value, depth)
            if self._updates and value.is_leaf and value.grad is not None:
                self.tensors[key].grad = self.of(value.grad, depth)
            return self.tensors[key]
        if type(value) is int:
            return value if self._updates else min(value, SIZE)
        if type(value) in (list, tuple, torch.Size):
            return type(value)([self.of(each, depth) for each in value])
        if type(value) in (dict, collections.OrderedDict, collections.defaultdict):
            return {key: self.of(each, depth) for key, each in value.items()}
        is_module = isinstance(value, torch.nn.Module)
        if not is_module and (depth >= MAX_DEPTH or callable(value) or not hasattr(value, "__dict__") or
                              type(value).__new__ not in (object.__new__, types.SimpleNamespace.__new__) or
                              hasattr(type(value), "__del__")):
            return value
        if id(value) not in self._objects:
            copy = self._objects[id(value)] = (object if is_module else type(value)).__new__(type(value))
            vars(copy).update(self.of(vars(value), depth + 1))
            if is_module:  # Hooks, the recorder's too, must not see this call.
                vars(copy).update(_compiled_call_impl=copy.forward,
                                  training=value.training and self._case == AS_CAPTURED)
        return self._objects[id(value)]

    def _tensor(self, tensor: Tensor, depth: int) -> Tensor:
        shape = [min(size, 2 if self._updates else SIZE) for size in tensor.shape]
        is_float = tensor.is_floating_point()
        value = None if tensor.requires_grad or self._updates and is_float else _value_of(tensor, self._known)
        small = value[tuple(map(slice, shape))] if value is not None else \
            torch.randn(shape, device="cpu") if is_float and (self._updates or tensor.requires_grad) else \
            torch.randint(2, shape, device="cpu").to(tensor.dtype)
        if value is None and not self._updates and len(shape) > 1 and not tensor.requires_grad:
            small[..., 0] = self._first_key  # It may be a mask, which should leave each query a key.
        if self._case in MASK_FILLS and depth == 0 and ((small == 0) | (small == 1)).all():
            small = torch.full_like(small, MASK_FILLS[self._case])
        small = small.to(torch.float32 if tensor.dtype in HALVES and not self._updates else tensor.dtype)
        return small.contiguous().clone().requires_grad_(tensor.requires_grad and not self._updates)


def _results(piece: dict[str, Any], version: str, variables: dict[str, Any], others: dict[str, Any],
             copy: _SmallCopy) -> list[Tensor]:
    """Returns the tensors that a version may have updated, or else its `result` and the gradients of that."""
    torch.default_generator.manual_seed(0)
    scope = {**others, **copy.of(variables)}
    tensors = list(copy.tensors.values())
    with _OnCpu():
        try:
            exec(piece[version], scope)
        finally:
            if version == "new" and not scope.get(piece["premise"], True):
                raise _Unused
        if piece.get("updated"):
            return tensors
        result, leaves = scope["result"], [each for each in tensors if each.requires_grad]
        if not result.requires_grad:
            return [result]
        torch.default_generator.manual_seed(1)
        return [result, *torch.autograd.grad(result, leaves, torch.randn(result.shape, dtype=result.dtype),
                                             materialize_grads=True)]


def _difference(piece: dict[str, Any], scope: dict[str, Any], known: Any) -> str:
    """Returns a clause on how the two versions differ, or ""."""
    updated = piece.get("updated", False)
    variables = {node.id: scope[node.id] for node in ast.walk(ast.parse(f"{piece['old']}\n{piece['new']}"))
                 if isinstance(node, ast.Name) and node.id in scope}
    tolerance = UPDATE_TOLERANCE if updated else TOLERANCE
    for case in [AS_CAPTURED] if updated else [AS_CAPTURED, IN_EVALUATION, *MASK_FILLS]:
        for first_key in (0, 1):
            old = _results(piece, "old", variables, scope, _SmallCopy(known, case, first_key, updated))
            if is_finite := all(each.isfinite().all() for each in old):
                break
        if not is_finite:
            if case == AS_CAPTURED:
                raise ValueError("the original's results are not finite")
            continue
        new = _results(piece, "new", variables, scope, _SmallCopy(known, case, first_key, updated))
        if len(old) != len(new) or not all(a.shape == b.shape and (a.double() - b.double()).norm() <=
                                           tolerance * (1 + a.double().norm()) for a, b in zip(old, new)):
            return f"on the CPU, the patched code computes other outputs or gradients{case}"
    return ""


def compare(piece: dict[str, Any], depth: int = 1) -> None:
    """Ends the capture unless the code `old` and the code `new` of `piece` agree in the caller's frame. `updated` says
    that they update tensors in place. `premise` is the variable of `new` that is false if the patch runs `old`."""
    _calls[piece["old"]] += 1
    if _calls[piece["old"]] > MAX_CALLS:
        return
    frame = sys._getframe(depth)
    scope = {**frame.f_globals, **frame.f_locals}
    if type(frame.f_locals) is dict and frame.f_locals is not frame.f_globals:
        frame.f_locals.clear()  # Before Python 3.13, this snapshot would keep tensors alive.
    known = next((mode.values for mode in _get_current_dispatch_mode_stack() if hasattr(mode, "values")), None)
    # The hooks replace those of an activation checkpoint, which counts the saved tensors.
    with _disable_current_modes(), torch.inference_mode(False), torch.enable_grad(), torch._C._DisableAutocast(), \
            torch.autograd.graph.saved_tensors_hooks(torch.detach, torch.detach):
        state = torch.get_rng_state()
        try:
            difference = _difference(piece, scope, known)
        except _Unused:
            reject("the patch would run the original code, since an operand is not of a kind that it supports "
                   "(tools/manual/advice.md)", NOT_CHECKED)
        except Exception as error:
            reject(f"it could not be computed at a small size on the CPU: {error}", NOT_CHECKED)
        torch.set_rng_state(state)
    scope.clear()
    if difference:
        reject(difference, DIFFERS)
