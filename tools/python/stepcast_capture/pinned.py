"""Remembers which host memory the script has pinned. No memory is really pinned, since that needs a driver."""
from __future__ import annotations

import weakref
from collections.abc import Mapping
from typing import Any

import torch

_storages: weakref.WeakSet[Any] = weakref.WeakSet()
registered: set[int] = set()  # the addresses that were given to cudaHostRegister()


def pin(value: Any) -> Any:
    """Marks a tensor, or all tensors of a batch, as pinned, and returns its argument."""
    if isinstance(value, (list, tuple, Mapping)):
        for item in value.values() if isinstance(value, Mapping) else value:
            pin(item)
    elif type(value) in (torch.Tensor, torch.nn.Parameter) and value.layout == torch.strided:
        _storages.add(value.untyped_storage())
    elif not isinstance(value, torch.Tensor) and hasattr(value, "pin_memory"):  # A custom batch pins its own tensors.
        value.pin_memory()
    return value


def is_pinned(tensor: Any) -> bool:
    if tensor.layout != torch.strided:
        return False
    storage = tensor.untyped_storage()
    return storage in _storages or bool(registered) and storage.device.type == "cpu" and \
        storage.data_ptr() in registered


def is_pageable_slice(tensor: Any) -> bool:
    return type(tensor) is torch.Tensor and tensor.layout == torch.strided and \
        tensor.untyped_storage() not in _storages and tensor.nbytes < tensor.untyped_storage().nbytes()


def copy_arguments(host_tensor: Any, blocks: bool) -> dict[str, bool]:
    """Returns the arguments to record for a copy between host and GPU. "pinned" is omitted if it has the default value:
    true for a non-blocking copy, and false for a blocking one."""
    return {"pinned": blocks} if is_pinned(host_tensor) == blocks else {}
