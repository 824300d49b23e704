"""Stubs for the less common functions of torch.cuda and torch.accelerator, which device.py and streams.py do not cover.
Queries return constants, and unsupported features, such as custom allocators, stop the capture with an error."""
from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterator
from typing import Any, NoReturn

import torch
from torch.utils.weak import WeakIdKeyDictionary

from stepcast_capture import nvml, stand_in
from stepcast_capture.call_site import source_line
from stepcast_capture.guesses import Findings
from stepcast_capture.patching import Call, replace, replace_if_present, replaces, returning, supply
from stepcast_capture.settings import UNSUPPORTED, Settings, fail
from stepcast_capture.streams import Stream, StreamContext
from stepcast_capture.values import tensors_in

SENSORS = {"power_draw": nvml.SENSORS["PowerUsage"], "temperature": nvml.SENSORS["Temperature"],
           "clock_rate": nvml.SENSORS["ClockInfo"], "memory_usage": 0, "device_memory_used": 0}
ANSWERS: dict[str, Any] = {
    **dict.fromkeys("reset_accumulated_host_memory_stats reset_peak_host_memory_stats "
                    "reset_max_memory_cached seed_all check_error _record_memory_history _dump_snapshot".split()),
    **dict.fromkeys("memory_cached max_memory_cached get_sync_debug_mode current_blas_handle "
                    "current_solver_handle".split(), 0),
    "can_device_access_peer": True, "get_allocator_backend": "native", "get_per_process_memory_fraction": 1.0,
    "list_gpu_processes": "", "memory_snapshot": [], "memory_stats_as_nested_dict": {}, "host_memory_stats": {},
    "host_memory_stats_as_nested_dict": {}, "graph_pool_handle": (0, 0)}
NO_ALLOCATOR = "leave the memory to PyTorch's allocator"
REFUSED = {"caching_allocator_alloc": NO_ALLOCATOR, "caching_allocator_delete": NO_ALLOCATOR,
           "change_current_allocator": NO_ALLOCATOR, "CUDAPluggableAllocator": NO_ALLOCATOR, "MemPool": NO_ALLOCATOR,
           "CUDAGraph": "turn CUDA graphs off", "graph": "turn CUDA graphs off", "GreenContext": "use the whole GPU",
           "export_dot": "turn CUDA graphs off", "export_graph_data": "turn CUDA graphs off"}


class _Runtime:
    """Stands in for torch.cuda.cudart(), with which scripts start a profiler or pin memory."""

    def __getattr__(self, name: str) -> Callable[..., int]:
        if not name.startswith("cuda"):
            raise AttributeError(name)
        return returning(0)


class _AnyGenerator(type(torch._C.Generator)):  # type: ignore[misc]
    def __instancecheck__(cls, value: Any) -> bool:
        return isinstance(value, torch._C.Generator)


class Generator(torch._C.Generator, metaclass=_AnyGenerator):
    """Stands in for a CUDA generator: a CPU generator that reports the device "cuda"."""

    def __new__(cls, device: Any = "cpu") -> Any:
        is_for_gpu = torch.device(device or "cpu").type == "cuda"
        return super().__new__(cls, "cpu") if is_for_gpu else torch._C.Generator(device or "cpu")

    device = property(lambda self: torch.device("cuda", 0))


def _follow_default_generator() -> None:
    """Gives the GPU a separate stream of random numbers. It is saved and restored with the CPU's state, since
    activation checkpointing saves no state of a GPU that is not initialized."""
    saved = WeakIdKeyDictionary()

    def manual_seed(seed: int) -> None:
        stand_in.gpu.values.random_state = int(seed), 0

    def save(call: Call) -> Any:
        saved[state := call()] = stand_in.gpu.values.random_state
        return state

    def restore(call: Call, new_state: Any) -> None:
        call()
        stand_in.gpu.values.random_state = saved.get(new_state, stand_in.gpu.values.random_state)

    for module in (torch.cuda, torch.cuda.random):
        replace(module, manual_seed=manual_seed, manual_seed_all=manual_seed)
    for module in (torch, torch.random):
        replaces(module, "get_rng_state")(save)
        replaces(module, "set_rng_state")(restore)


def _refusing(name: str, original: Any) -> Any:
    def refuse(*args: Any, **kwargs: Any) -> NoReturn:
        fail(f"{source_line()}: capture does not support torch.cuda.{name}; {REFUSED[name]}", UNSUPPORTED)

    # Replace a class with a class instead of a function, since libraries subclass it and use it in annotations.
    methods = {"__init__": refuse, "create": staticmethod(refuse)}
    return type(name, (), methods) if isinstance(original, type) else refuse


@contextlib.contextmanager
def _without_pool(pool: Any, device: Any = None) -> Iterator[None]:
    """Replaces use_mem_pool(). Dynamo expects the decorator, whose wrapped function it looks up."""
    yield


def _compiled_kernel(kernel_source: str, kernel_name: str, *options: Any, **keywords: Any) -> Any:
    def launch(*sizes: Any, **arguments: Any) -> None:
        tensors = tensors_in([*sizes, *arguments.values()])
        stand_in.gpu.record(f"cuda.{kernel_name}", tensors, [], {})
        stand_in.gpu.values.drop_large(tensors)

    setattr(launch, "set_shared_memory_config", returning(None))
    return launch


def install(settings: Settings, findings: Findings) -> None:
    def sensor(name: str) -> Callable[..., int]:
        def read(device: Any = None) -> int:
            nvml.warn_of_sensors()
            return SENSORS[name]
        return read

    def without_graphs(callables: Any, *args: Any, **kwargs: Any) -> Any:
        findings.warn("cuda_graphs_not_captured",
                      "these callables are captured without CUDA graphs, so the CPU takes longer to launch them")
        return callables

    def limit_memory(fraction: float, device: Any = None) -> None:
        if fraction < 1:
            findings.warn("allocator_option_ignored", f"memory is predicted for the whole GPU, without the fraction "
                          f"{fraction} of set_per_process_memory_fraction()")

    def enable_caching(value: bool = True) -> None:
        if not value:
            findings.warn("allocator_option_ignored", "memory and time are predicted with the caching allocator, "
                          "which the script turns off")

    def configure_allocator(env: str) -> None:
        os.environ["PYTORCH_ALLOC_CONF"] = env

    members = {**{name: sensor(name) for name in SENSORS}, **{name: returning(value) for name,
                                                              value in ANSWERS.items()},
               **{name: _refusing(name, getattr(torch.cuda, name, None)) for name in REFUSED},
               "set_per_process_memory_fraction": limit_memory, "caching_allocator_enable": enable_caching,
               "_set_allocator_settings": configure_allocator,
               "make_graphed_callables": without_graphs, "cudart": returning(_Runtime()),
               "caching_allocator_disabled": lambda: contextlib.nullcontext(),
               "use_mem_pool": _without_pool,
               "ExternalStream": Stream, "get_stream_from_external": lambda data_ptr, device=None: Stream(),
               "StreamContext": StreamContext, "_compile_kernel": _compiled_kernel}
    for module in (torch.cuda, torch.cuda.memory, torch.cuda.random, torch.cuda.profiler):
        replace_if_present(module, **members)
    _follow_default_generator()
    replace(torch, Generator=Generator)
    supply(torch.cuda, default_generators=(Generator("cuda"),))
    replace_if_present(torch.accelerator, get_memory_info=returning((settings.memory_bytes, settings.memory_bytes)),
                       **{name: getattr(torch.cuda, name) for name in ("empty_cache", "memory_stats")},
                       **dict.fromkeys("memory_allocated memory_reserved max_memory_allocated max_memory_reserved "
                                       "current_device_idx".split(), returning(0)),
                       **dict.fromkeys("reset_peak_memory_stats reset_accumulated_memory_stats set_device_idx".split(),
                                       returning(None)),
                       device_index=lambda device: contextlib.nullcontext())
