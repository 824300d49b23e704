"""Implements `capture --measure`: runs the script on this machine's real devices, times its steps, and then traces a
few more steps with PyTorch's profiler."""
from __future__ import annotations

import contextlib
import json
import math
import os
import statistics
import threading
import time
from collections.abc import Iterator
from typing import Any

import torch
import torch.distributed as dist
from torch.optim.optimizer import register_optimizer_step_post_hook

from stepcast_capture import devices, launchers, pretrained
from stepcast_capture.call_site import source_line
from stepcast_capture.optimizers import FirstOptimizer
from stepcast_capture.patching import Call, after_import, replace, replaces
from stepcast_capture.settings import UNSUPPORTED, Settings, fail, say, wait_for_the_end, write_at_once
from stepcast_capture.timing import traced_step
from stepcast_capture.timing.step import read_steps

WARM_UP_STEPS = 4
TRACED_STEPS = 3
OPERATORS_IN_A_TRACE = 30_000  # If TRACED_STEPS steps would exceed this many operators, only one step is traced.
SECONDS_TO_START_TRACING = 120
MAX_PASSES_IN_A_STEP = 4096


@contextlib.contextmanager
def _checking_devices() -> Iterator[None]:
    try:
        yield
    except LookupError as error:
        fail(f"--measure: {error}", UNSUPPORTED)


class RealRun:
    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._ends: list[float] = []
        self._backward_passes, self._first_optimizer = 0, FirstOptimizer()
        self._seconds_saving = 0.0
        self._measured: dict[str, Any] = {}
        self._profiler: Any = None
        # Check that the machine has enough devices. Only the first process does so, because a later process may see
        # only its own GPU.
        counted = settings.file("devices-counted")
        if not counted.exists():
            with _checking_devices():
                if settings.on_cpus:
                    devices.require_cores(settings.gpus)
                else:
                    devices.require_gpus(settings.gpu_name, settings.gpus)
            counted.touch()

        @replaces(torch.autograd, "grad")
        @replaces(torch.autograd, "backward")
        def noticed_backward(call: Call) -> Any:
            if not self.has_begun:
                self._begin()
            self._backward_passes += 1
            if self._backward_passes > MAX_PASSES_IN_A_STEP:
                fail("--measure: no torch.optim.Optimizer ends the script's steps, which it needs", UNSUPPORTED)
            return call()

        @replaces(dist.distributed_c10d, "init_process_group")
        def with_other_ranks(call: Call, rank: int | None, world_size: int | None) -> None:
            launchers.join(settings, rank, world_size, source_line())
            for other in range(settings.gpus):
                settings.file(f"{other}.wanted").touch()
            call(init_method=f"tcp://127.0.0.1:{settings.port}", store=None, rank=settings.rank,
                 world_size=settings.gpus)

        for module in (dist, dist.device_mesh):
            replace(module, init_process_group=dist.distributed_c10d.init_process_group)
        pretrained.install()
        replaces(torch, "save")(self._untimed)
        after_import("safetensors.torch", lambda module: replaces(module, "save_file")(self._untimed))
        after_import("torch.distributed.checkpoint.state_dict_saver",
                     lambda module: replaces(module, "save")(self._untimed))
        register_optimizer_step_post_hook(torch._disable_dynamo(lambda optimizer, *args: self._on_update(optimizer)))

    @torch._disable_dynamo
    def _begin(self) -> None:
        """Checks that the GPU matches the captured one, and decides which steps to time and to trace. Runs at the first
        backward pass, by which time the script has selected its GPU."""
        settings = self._settings
        if not settings.on_cpus:
            if not torch.cuda.is_initialized():
                fail("--measure: the script trains without a GPU here; check its CUDA_VISIBLE_DEVICES", UNSUPPORTED)
            with _checking_devices():
                devices.require_same_gpu(devices.Gpu(settings.gpu_name, settings.num_sms, settings.memory_bytes))
        step = read_steps(settings.record)[0]
        self._recorded_names = {entry.name for entry in step.entries}
        # The recorded step may consist of `period` optimizer steps that repeat as a cycle. Time a whole number of
        # cycles, so that the measurement covers the same work as the prediction.
        self._period = step.header.get("period", 1)
        self._last_timed = WARM_UP_STEPS + math.ceil(settings.measured_steps / self._period) * self._period
        self._traced_periods = 1 if TRACED_STEPS * len(step.entries) > OPERATORS_IN_A_TRACE else TRACED_STEPS

    def _untimed(self, save: Call) -> Any:
        """Runs the checkpoint call `save`, and excludes its duration from the step time, since the prediction does not
        include checkpointing. Training continues while another thread saves, so that time is not excluded."""
        if threading.current_thread() is not threading.main_thread():
            return save()
        if self._ends and not self._settings.on_cpus:
            torch.cuda.synchronize()
        before, start = self._seconds_saving, time.perf_counter()
        result = save()
        # Add to the value from before the call, so that a nested save is not counted twice.
        self._seconds_saving = before + time.perf_counter() - start
        return result

    @property
    def has_begun(self) -> bool:
        return bool(self._ends or self._backward_passes)

    def progress(self) -> str:
        return f"{len(self._ends)} real steps"

    def _on_update(self, optimizer: Any) -> None:
        """Handles an optimizer update, and marks the end of a training step if a backward pass has run since the
        previous step ended."""
        if not self._backward_passes or not self._first_optimizer.ends_step(optimizer):
            return
        self._backward_passes = 0
        step, last_traced = len(self._ends) + 1, self._last_timed + self._traced_periods * self._period
        # Synchronize only where timing or tracing starts or ends. Doing so in every step would keep the CPU from
        # running ahead of the GPU.
        if not self._settings.on_cpus and step in (WARM_UP_STEPS, self._last_timed, last_traced):
            torch.cuda.synchronize()
        self._ends.append(time.perf_counter() - self._seconds_saving)
        if step % 5 == 0:
            say(self.progress())
        if step == self._last_timed:
            self._finish_timing()
        elif step == last_traced:
            if self._profiler:
                self._finish_trace()
            self._write("result")
            wait_for_the_end()

    def _write(self, extension: str) -> None:
        write_at_once(self._settings.file(f"{self._settings.rank}.{extension}"), json.dumps(self._measured).encode())

    def _finish_timing(self) -> None:
        """Saves the measured step time before tracing starts, since a profiler slows all later launches. If the script
        ends, fails or hangs before the trace is complete, ranks.py uses this untraced result."""
        on_cpus, ends = self._settings.on_cpus, self._ends[WARM_UP_STEPS - 1::self._period]
        times = [end - begin for begin, end in zip(ends, ends[1:])]
        # GPU steps are not synchronized one by one, so only their mean is meaningful.
        step_time = (statistics.median if on_cpus else statistics.mean)(times)
        self._measured = {"step_time": f"{step_time:.6g} s", "steps": len(times),
                          "source": "stepcast capture --measure"}
        if not on_cpus:
            self._measured.update(peak_memory=f"{torch.cuda.max_memory_allocated()} B", memory_kind="allocated")
        self._write("untraced")
        if self._settings.rank > 0:
            return
        watchdog = threading.Timer(SECONDS_TO_START_TRACING + 10 * TRACED_STEPS * step_time, os._exit, [1])
        watchdog.daemon = True
        watchdog.start()
        if torch.autograd.profiler._is_profiler_enabled:
            say("no step is traced, since the script runs its own profiler")
            return
        self._profiler = torch.autograd.profiler.profile(use_device=None if on_cpus else "cuda", use_kineto=True)
        self._profiler.__enter__()

    def _finish_trace(self) -> None:
        file = self._settings.file("trace.json")
        self._profiler.__exit__(None, None, None)
        self._profiler.export_chrome_trace(str(file))
        events = json.loads(file.read_text(errors="replace"), strict=False)["traceEvents"]
        times = traced_step.cpu_times(events, self._recorded_names, threading.get_native_id()) \
            if self._settings.on_cpus else traced_step.gpu_times(events, self._recorded_names)
        if not times:
            say("no step is traced, since PyTorch's profiler sees no kernels here; check that CUPTI may run")
            return
        self._measured["operator_times"] = {name: f"{1e3 * seconds / self._traced_periods:.4g} ms"
                                            for name, seconds in sorted(times.items()) if seconds > 1e-7}

    def end_early(self) -> None:
        if self._measured:
            if self._settings.rank > 0:  # Wait instead of exiting, since rank 0 may still be in its last timed step.
                self._write("result")
                wait_for_the_end()
            os._exit(0)
        if self._ends:
            fail(f"--measure: the script ended after {self.progress()}, of which {WARM_UP_STEPS} warm up; let it train "
                 "longer, or measure fewer steps")
