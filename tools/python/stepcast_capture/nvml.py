"""Answers NVML's common queries for the simulated GPU, in place of the C library that its Python bindings load."""
from __future__ import annotations

import ctypes
import functools
import os
import re
from collections.abc import Callable
from typing import Any

from stepcast_capture import stand_in
from stepcast_capture.patching import after_import, replace_if_present
from stepcast_capture.settings import Settings

BINDINGS = ("pynvml", "pynvml.nvml", "py3nvml.py3nvml")
SUCCESS, INVALID_ARGUMENT, NOT_SUPPORTED = 0, 2, 3
MAX_HANDLES = 64  # An index from CUDA_VISIBLE_DEVICES may exceed the number of simulated GPUs.
SENSORS: dict[str, Any] = {
    "PowerUsage": 300_000, "PowerManagementLimit": 300_000, "EnforcedPowerLimit": 300_000, "Temperature": 50,
    "ClockInfo": 1500, "MaxClockInfo": 1500, "TotalEnergyConsumption": 0, "FanSpeed": 0, "PerformanceState": 0,
    "UtilizationRates": {"gpu": 0, "memory": 0}}
WITHOUT_RESULT = ("Init InitWithFlags Shutdown DeviceSetCpuAffinity ComputeRunningProcesses "
                  "GraphicsRunningProcesses").split()


def warn_of_sensors() -> None:
    if stand_in.gpu:
        stand_in.gpu.findings.warn("constant_sensors", "there is no GPU, so its sensors read constant values")


def _store(output: Any, value: Any) -> None:
    if isinstance(value, dict):
        for field, number in value.items():
            setattr(output, field, number)
    elif isinstance(value, set):  # It is a bit mask in words of 64 bits.
        output[:] = [sum(1 << bit % 64 for bit in value if bit // 64 == word) for word in range(len(output))]
    else:
        output.value = value.encode() if isinstance(value, str) else value


class _Library:
    """A function that has no answer here reports that the GPU does not support it. A handle is the GPU's index + 1."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings

    def __getattr__(self, name: str) -> Callable[..., int]:
        if not name.startswith("nvml"):
            raise AttributeError(name)
        return functools.partial(self._call, re.sub(r"^nvml(DeviceGet|SystemGet)?|_v\d$", "", name))

    def _answers(self, index: int) -> dict[str, Any]:
        gpu = self._settings
        return {**SENSORS, **dict.fromkeys(WITHOUT_RESULT, ()), "Count": min(gpu.gpus, gpu.gpus_per_node),
                "Name": f"NVIDIA {gpu.gpu_name}", "Index": index, "MinorNumber": index, "UUID": f"GPU-{index}",
                "MemoryInfo": {"total": gpu.memory_bytes, "free": gpu.memory_bytes, "used": 0},
                "CudaComputeCapability": divmod(gpu.compute_capability, 10), "CpuAffinity": os.sched_getaffinity(0),
                "PciInfo": {"bus": index, "busId": b"00000000:%02X:00.0" % index},
                "DriverVersion": "570.0", "NVMLVersion": "12.570.0", "CudaDriverVersion": 12080}

    def _call(self, query: str, *args: Any) -> int:
        # Results are written to string buffers, and to the objects that ctypes.byref() has wrapped.
        outputs: list[Any] = [getattr(each, "_obj", each) for each in args
                              if hasattr(each, "_obj") or isinstance(each, ctypes.Array)]
        if query.startswith("HandleBy"):
            index = args[0].value if query == "HandleByIndex" else 0
            ctypes.c_void_p.from_buffer(outputs[-1]).value = index + 1
            return SUCCESS if index < MAX_HANDLES else INVALID_ARGUMENT
        handle = ctypes.c_void_p.from_buffer(args[0]).value if args and isinstance(args[0], ctypes._Pointer) else None
        if (answer := self._answers((handle or 1) - 1).get(query)) is None:
            return NOT_SUPPORTED
        if query in SENSORS:
            warn_of_sensors()
        for output, value in zip(outputs, answer if isinstance(answer, tuple) else [answer]):
            _store(output, value)
        return SUCCESS


def install(settings: Settings) -> None:
    for name in BINDINGS:
        after_import(name, lambda module: replace_if_present(module, nvmlLib=_Library(settings)))
