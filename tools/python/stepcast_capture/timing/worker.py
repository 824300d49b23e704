"""The worker process that replays and times a record for several rounds, on one GPU or on one CPU core per rank. It
writes the operator times as JSON for stepcast."""
from __future__ import annotations

import collections
import json
import os
import pathlib
import resource
import sys
import time
from typing import Any

from stepcast_capture import devices
from stepcast_capture.settings import UNSUPPORTED
from stepcast_capture.timing.request import DEVICE_FAULT, Request, say
from stepcast_capture.timing.step import Step, read_steps

Round = dict[str, list[Any]]  # one replay of the step: maps each operator call's key to its timing samples


def _rounds(request: Request, replay: Any) -> list[Round]:
    rounds: list[Round] = []
    start = time.monotonic()
    while len(rounds) < request.rounds:
        rounds.append(replay.run_step(warms_up=False))
        if request.rank == 0:
            say(f"round {len(rounds)} of at most {request.rounds}")
        if replay.all_agree(len(rounds) >= 2 and 0 < request.budget < time.monotonic() - start):
            break
    return rounds


def _operators(rounds: list[Round], warm_up: Round, overheads: dict[str, float], on_cpus: bool) -> list[dict[str, Any]]:
    """Returns each operator call's mean time over the replay rounds, without the fastest and the slowest quarter of the
    rounds. Per-operator medians are not used, since their sum would be less than the time of any real step."""
    rounds.sort(key=lambda samples: sum(sample.time for each in samples.values() for sample in each))
    quarter = len(rounds) // 4
    merged: Round = collections.defaultdict(list)
    for one_round in rounds[quarter:len(rounds) - quarter]:
        for key, each in one_round.items():
            merged[key] += each
    operators = []
    for key, samples in merged.items():
        time_s = sum(sample.time for sample in samples) / len(samples)
        overhead = overheads.get(samples[0].phase, overheads["forward"])
        # Use the minimum CPU time, since other samples may include waits for a full launch queue or for the GPU.
        cpu_time = 0 if on_cpus else max(min(sample.cpu_time for sample in samples + warm_up[key]) + overhead, 1e-6)
        time_s = max(time_s + on_cpus * overhead, 1e-7)
        operators.append({"key": key, "name": samples[0].name, "time": f"{time_s:.4e} s",
                          "cpu_time": f"{cpu_time:.4e} s"})
    return operators


def _conditions(request: Request, header: dict[str, Any]) -> dict[str, Any]:
    """Returns the measurement conditions (device, library versions, power limit), and warnings about any that differ
    from the capture or the scenario. Raises LookupError if this machine lacks the requested GPU."""
    import torch
    conditions, warnings = {"machine": "CPU", "torch": str(torch.__version__)}, []
    if torch.__version__.split(".")[:2] != header["torch"].split(".")[:2]:
        text = (f"the script was captured with PyTorch {header['torch']}, and timed with {torch.__version__}, "
                "which may run other kernels; use the release with which you train for both")
        warnings.append({"code": "other_pytorch_release", "text": text})
    if request.gpu >= 0:
        devices.require_gpus(request.device, 1)
        gpu = devices.require_same_gpu(devices.Gpu(request.device, request.num_sms, request.memory_bytes))
        conditions.update(machine=gpu.name, num_sms=str(gpu.num_sms), memory=f"{gpu.memory_bytes / 2**30:.0f} GiB",
                          cuda=str(torch.version.cuda), cudnn=str(torch._C._cudnn.getVersionInt()))
        if watts := devices.power_limit():
            conditions["power_limit"] = f"{watts} W"
            if abs(watts - request.power_limit) > 0.05 * watts:
                text = (f"this GPU is limited to {watts} W, and those of the scenario to "
                        f"{request.power_limit:.0f} W; the times hold only for this limit")
                warnings.append({"code": "other_power_limit", "text": text})
    return {"conditions": conditions, "warnings": warnings}


def _measure(request: Request, steps: list[Step], result: dict[str, Any]) -> None:
    import torch

    from stepcast_capture.timing.launches import launch_overheads
    from stepcast_capture.timing.replay import Replay
    on_cpus = request.gpu < 0
    if request.ranks > 1:
        torch.distributed.init_process_group("gloo", f"file://{request.file('store')}", rank=request.rank,
                                             world_size=request.ranks)
    replay = Replay(steps, request)
    for _ in range(1 if on_cpus else 2):  # Warm up: the first round loads kernels, and fills the allocator's cache.
        warm_up = replay.run_step(warms_up=True)
    rounds = [{key: samples for key, samples in each.items() if replay.can_run(key)}
              for each in _rounds(request, replay)]
    result["left_out"] = replay.left_out
    del replay  # Free the replay's tensors, which may fill the GPU, before measuring the launch overheads.
    if request.rank == 0:
        result["operators"] = _operators(rounds, warm_up, launch_overheads("cpu" if on_cpus else "cuda"), on_cpus)
        pathlib.Path(request.output).write_text(json.dumps(result))


def _exit_after_device_fault(request: Request) -> None:
    """Exits with DEVICE_FAULT if the GPU is in an unrecoverable error state. Otherwise does nothing."""
    import torch

    from stepcast_capture.timing.replay import first_line
    try:
        torch.cuda.synchronize()
    except RuntimeError as fault:
        request.file("fault").write_text(first_line(fault))
        os._exit(DEVICE_FAULT)  # Skip PyTorch's destructors, which would abort after a device fault.


def run(request: Request) -> int:
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    steps = read_steps(request.record)
    if steps[0].header["expandable_segments"] and "PYTORCH_CUDA_ALLOC_CONF" not in os.environ:
        os.environ.setdefault("PYTORCH_ALLOC_CONF", "expandable_segments:True")
    try:
        result = _conditions(request, steps[0].header)
    except (LookupError, ModuleNotFoundError) as error:
        if request.rank > 0:  # Exit silently, since rank 0 reports the same error.
            return 0
        say(str(error) if isinstance(error, LookupError) else
            f"{sys.executable} has no {error.name}; name the Python in which you train with --python")
        return UNSUPPORTED
    try:
        _measure(request, steps, result)
    except RuntimeError:
        if request.gpu >= 0:
            _exit_after_device_fault(request)
        raise
    return 0
