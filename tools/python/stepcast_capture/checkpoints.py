"""Lets the script save and load checkpoints of fake tensors without spending time or disk space on tensor data.

The files are discarded after the capture, because the script's writes are isolated (tools/manual/isolation.md).
"""
from __future__ import annotations

import concurrent.futures
import contextvars
import ctypes
import inspect
import json
import os
import struct
from typing import Any

import torch
from torch.utils._python_dispatch import _disable_current_modes
from torch.utils._pytree import tree_map_only

from stepcast_capture import stand_in
from stepcast_capture.patching import Call, after_import, member, replace, replaces, returning
from stepcast_capture.recorder import is_plain_cpu_tensor
from stepcast_capture.settings import say
from stepcast_capture.sparse import with_entries
from stepcast_capture.values import is_fake

Tensor = Any
_map_location: contextvars.ContextVar[Any] = contextvars.ContextVar("map_location", default=None)
# Maps each storage that the running torch.load() puts on the GPU to its contents there and on the CPU.
_uploads: contextvars.ContextVar[dict[Any, Any]] = contextvars.ContextVar("uploads")
# Maps the identity of each view that the running torch.load() has rebuilt with restored() to its tensor.
_views: contextvars.ContextVar[dict[str, Tensor]] = contextvars.ContextVar("views")


def install_for_any_device() -> None:
    after_import("torch.distributed.checkpoint.state_dict_saver", _save_without_other_ranks)
    after_import("torch.distributed.checkpoint.state_dict_loader",
                 lambda module: replaces(module, "_load_state_dict")(lambda call: call(no_dist=True)))


def install() -> None:
    _pickle_without_values()
    _load_through_the_cpu()
    after_import("safetensors.torch", _save_safetensors_with_holes)


def _values_of(tensor: Tensor) -> Tensor | None:
    """Returns the tensor's values as a CPU tensor, or None if the capture has not computed them."""
    gpu = stand_in.gpu
    if is_fake(tensor):
        return gpu.values.get(tensor).clone() if gpu.values.knows([tensor]) else None
    return tensor if is_plain_cpu_tensor(tensor) and not (gpu and gpu.host.lacks_values(tensor)) else None


def _without_values(shape: tuple[int, ...], dtype: Any) -> Tensor:
    """Returns a placeholder CPU tensor, like the result of copying a fake GPU tensor to the host. A small tensor is
    filled with ones; a large one is left unwritten, so that it uses no physical memory."""
    tensor, gpu = torch.empty(shape, dtype=dtype, device="cpu"), stand_in.gpu
    return gpu.host.without_values(tensor) if gpu and gpu.host.is_large(tensor) else tensor.fill_(1)


class _Place(str):
    """Stands in for the storage that a callable map_location gets, so that its result names the device."""
    cuda, cpu, pin_memory = returning("cuda"), returning("cpu"), returning("cpu")

    def to(self, device: Any, non_blocking: bool = False) -> Any:
        return device


def _loaded_device(location: str) -> str:
    """Applies the running load's map_location to the device from which a tensor was saved."""
    target = _map_location.get()
    if callable(target):
        target = target(_Place("cpu"), location)
    name = str(target.get(location, location) if isinstance(target, dict) else target or location)
    return next((device for device in ("cuda", "meta") if device in name), "cpu")


def restored(values: Tensor | None, shape: tuple[int, ...], dtype: Any, was_on_gpu: bool, requires_grad: bool,
             is_parameter: bool, view: str = "") -> Tensor:
    """Rebuilds a tensor when a checkpoint is loaded. Fake tensors are pickled as calls of this function. Tensors of
    one file with the same `view`, such as tied weights, share their memory."""
    views = _views.get({}) if view else {}  # Checkpoints of release 0.7 have no views.
    if view not in views:
        views[view] = _without_values(shape, dtype) if values is None else values
        if (device := _loaded_device("cuda:0" if was_on_gpu else "cpu")) != "cpu":
            views[view] = views[view].to(device)
            if values is None:
                stand_in.gpu.values.drop([views[view]])
    tensor = views[view].detach()
    return torch.nn.Parameter(tensor, requires_grad) if is_parameter else tensor.requires_grad_(requires_grad)


def restored_sparse(entries: tuple[Any, Tensor, Tensor, bool], requires_grad: bool, is_parameter: bool) -> Tensor:
    tensor = with_entries(*entries)
    return torch.nn.Parameter(tensor, requires_grad) if is_parameter else tensor.requires_grad_(requires_grad)


def _pickle_without_values() -> None:
    gpu = stand_in.gpu

    @replaces(torch.Tensor, "__reduce_ex__")
    def reduce_to_shape(call: Call, self: Tensor) -> Any:
        tensor = self
        if not (tensor.fake_mode is gpu.fake if is_fake(tensor) else
                is_plain_cpu_tensor(tensor) and gpu.host.lacks_values(tensor)):
            return call()
        if tensor.is_sparse:
            entries = (tuple(tensor.shape), tensor._indices(), tensor._values().detach(), tensor.is_coalesced())
            return restored_sparse, (entries, tensor.requires_grad, isinstance(tensor, torch.nn.Parameter))
        view = (tensor.untyped_storage()._cdata, tensor.storage_offset(), tensor.shape, tensor.stride(), tensor.dtype)
        return restored, (_values_of(tensor), tuple(tensor.shape), tensor.dtype, is_fake(tensor), tensor.requires_grad,
                          isinstance(tensor, torch.nn.Parameter), str(view))

    torch.serialization.add_safe_globals([restored, restored_sparse])


def _load_through_the_cpu() -> None:
    def note_device(storage: Any, location: str) -> Any:
        if (device := _loaded_device(location)) == "cuda":
            _uploads.get({})[storage] = None
        return torch.UntypedStorage(storage.nbytes(), device="meta") if device == "meta" else storage

    def on_its_device(call: Call) -> Tensor:
        """Uploads each storage once, so that tied weights still share their memory."""
        tensor, uploads = call(), _uploads.get({})
        if (storage := tensor.untyped_storage()) not in uploads:
            return tensor
        if uploads[storage] is None:
            whole = tensor.detach().set_(storage)
            uploads[storage] = whole.cuda(), whole
        moved = uploads[storage][0].as_strided(tensor.shape, tensor.stride(), tensor.storage_offset())
        return moved.detach().requires_grad_(tensor.requires_grad)

    @replaces(torch, "load")
    def load(call: Call, map_location: Any) -> Any:
        outer_location, outer_uploads, outer_views = _map_location.set(map_location), _uploads.set({}), _views.set({})
        try:
            return call(map_location="cpu")
        finally:
            with _disable_current_modes():  # The format before PyTorch 1.6 has its values only after all tensors.
                for copy, whole in (pair for pair in _uploads.get().values() if pair):
                    stand_in.gpu.values.put(copy, whole)
            _map_location.reset(outer_location)
            _uploads.reset(outer_uploads)
            _views.reset(outer_views)

    replace(torch.serialization, _get_restore_location=returning(note_device))
    for name in ("_rebuild_tensor_v2", "_rebuild_tensor_v3"):
        replaces(torch._utils, name)(on_its_device)


def _save_safetensors_with_holes(module: Any) -> None:
    """Makes safetensors write sparse files, with holes for tensors whose values the capture has not computed. A
    safetensors file consists of the length of its JSON header, that header, and the tensors' bytes."""
    names = {dtype: name for name, dtype in member(module, "_TYPES").items()}

    def save_file(tensors: dict[str, Tensor], filename: Any, metadata: dict[str, str] | None = None) -> None:
        header: dict[str, Any] = {"__metadata__": metadata} if metadata else {}
        end = 0
        # Writing the widest dtypes first keeps every tensor aligned.
        for name, tensor in sorted(tensors.items(), key=lambda item: -item[1].element_size()):
            begin, end = end, end + tensor.numel() * tensor.element_size()
            header[name] = {"dtype": names[tensor.dtype], "shape": list(tensor.shape), "data_offsets": [begin, end]}
        text = json.dumps(header).encode()
        text += b" " * (-len(text) % 8)
        # Write a temporary file and rename it, since loaded weights may be memory-mapped from the old file.
        unfinished = f"{os.fspath(filename)}.{os.getpid()}"
        with open(unfinished, "wb") as file, _disable_current_modes():
            start = file.write(struct.pack("<Q", len(text)) + text)
            for name, tensor in tensors.items():
                if (values := _values_of(tensor)) is not None and values.numel():
                    values = values.contiguous()
                    file.seek(start + header[name]["data_offsets"][0])
                    file.write((ctypes.c_char * values.nbytes).from_address(values.data_ptr()))
            file.truncate(start + end)
        os.replace(unfinished, filename)

    replace(module, save_file=save_file)


def _save_without_other_ranks(module: Any) -> None:
    """Patches torch.distributed.checkpoint to save every distributed tensor unsharded from this rank, because the other
    ranks are not running during a capture."""
    save = module.save

    def unsharded(tensor: Tensor) -> Tensor:
        values = _values_of(tensor)
        return _without_values(tuple(tensor.size()), tensor.dtype) if values is None else values

    @replaces(module, "_save_state_dict")
    def save_alone(call: Call, state_dict: Any, storage_writer: Any) -> Any:
        if not isinstance(getattr(storage_writer, "fs", None), torch.distributed.checkpoint.filesystem.FileSystem):
            return say(f"not written, since it may be remote: {getattr(storage_writer, 'path', 'a checkpoint')}")
        with _disable_current_modes():
            return call.original(tree_map_only(torch.Tensor, unsharded, state_dict), storage_writer, no_dist=True)

    @replaces(module, "async_save")
    def save_at_once(call: Call) -> Any:
        given = inspect.signature(call.original).bind(*call.args, **call.kwargs).arguments
        future: concurrent.futures.Future[Any] = concurrent.futures.Future()
        future.set_result(save(**{name: given[name] for name in inspect.signature(save).parameters if name in given}))
        stages_later = getattr(getattr(given.get("async_stager"), "_config", None), "use_async_staging", False)
        return module.AsyncSaveResponse(future, future) if stages_later else future
