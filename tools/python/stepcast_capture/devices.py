"""Checks that this machine has the devices for which a script was captured, and describes them."""
from __future__ import annotations

import ctypes
import dataclasses
import os
import re

# Words that distinguish variants of a GPU model in its name. Names are split into upper-case words, so "Max-Q" matches
# "MAX".
VARIANTS = {"MIG", "LAPTOP", "NVL", "MAX", "TI", "SUPER"}
MEMORY_TOLERANCE = 0.12  # ECC and the driver take up to a tenth of the nominal memory.


@dataclasses.dataclass(frozen=True)
class Gpu:
    name: str
    num_sms: int  # 0 if a topology does not state it
    memory_bytes: int

    def __str__(self) -> str:
        return f"{self.name} ({self.num_sms} SMs, {self.memory_bytes / 2**30:.0f} GiB)"


def _words(name: str) -> set[str]:
    return set(re.findall(r"[A-Z0-9]+", re.sub(r"SXM\d", "SXM", name.upper())))


def is_same_gpu(wanted: Gpu, found: Gpu) -> bool:
    """Returns whether a topology's device, `wanted`, is the GPU that the driver reports, `found`."""
    ours, theirs = _words(wanted.name), _words(found.name)
    chip = {word for word in ours if re.search(r"\d", word) and not re.fullmatch(r"\d+(GB?|W)", word)}
    return (chip <= theirs and ours & VARIANTS == theirs & VARIANTS and not {"SXM", "PCIE"} <= ours | theirs and
            wanted.num_sms in (0, found.num_sms) and
            abs(found.memory_bytes / wanted.memory_bytes - 1) <= MEMORY_TOLERANCE)


def require_cores(count: int) -> None:
    """Raises LookupError if this process has fewer than `count` CPU cores."""
    if count > len(os.sched_getaffinity(0)):
        raise LookupError(f"the job has {count} ranks, but this machine has {len(os.sched_getaffinity(0))} cores; "
                          "capture it with fewer")


def require_gpus(name: str, count: int) -> None:
    """Raises LookupError if there are fewer than `count` GPUs. The GPUs are counted in a child process, so that this
    process can still change CUDA_VISIBLE_DEVICES, which the driver reads only once."""
    import torch
    child, found = os.fork(), 0
    if child == 0:
        try:
            found = torch.cuda.device_count()
        finally:
            os._exit(found)
    found = max(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), 0)
    # If the child found too few GPUs, count again in this process: a forked child cannot use a driver that its parent
    # has already initialized.
    if found < count and (found := torch.cuda.device_count()) < count:
        raise LookupError(f"this needs {count} x {name}, but PyTorch finds {found} GPUs here; run it on such a "
                          "machine, or try it on CPUs with a capture for --topology cpu-2")


def require_same_gpu(wanted: Gpu) -> Gpu:
    """Returns the current GPU, or raises LookupError if it is not `wanted`. This initializes CUDA."""
    import torch
    properties = torch.cuda.get_device_properties()
    found = Gpu(properties.name, properties.multi_processor_count, properties.total_memory)
    if not is_same_gpu(wanted, found):
        raise LookupError(f"this machine has {found}, but the script was captured for {wanted}; capture it for this "
                          "GPU, which `stepcast list topologies` may have")
    return found


def power_limit() -> int:
    """Returns the watts that the current GPU may draw, or 0 if NVML does not report them."""
    import torch
    try:
        nvml = ctypes.CDLL("libnvidia-ml.so.1")
    except OSError:
        return 0
    uuid, handle, milliwatts = f"GPU-{torch.cuda.get_device_properties().uuid}", ctypes.c_void_p(), ctypes.c_uint()
    has_failed = nvml.nvmlInit_v2() or nvml.nvmlDeviceGetHandleByUUID(uuid.encode(), ctypes.byref(handle)) or \
        nvml.nvmlDeviceGetEnforcedPowerLimit(handle, ctypes.byref(milliwatts))
    return 0 if has_failed else round(milliwatts.value / 1000)
