"""`capture --measure`: lets the script really train on this machine, and times its steps."""
from __future__ import annotations

import functools
import inspect
import json
import statistics
import time
from collections.abc import Callable
from typing import Any

import torch
import torch.distributed as dist
from torch.optim.optimizer import register_optimizer_step_post_hook

from stepcast_capture import launchers, libraries
from stepcast_capture.call_site import source_line
from stepcast_capture.devices import require_device
from stepcast_capture.patching import after_import, replace
from stepcast_capture.settings import UNSUPPORTED, Settings, fail, say, wait_for_the_end, write_at_once

WARM_UP_STEPS = 4
MOST_PASSES_IN_A_STEP = 4096


class RealRun:
    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._ends: list[float] = []
        self._backward_passes = self._first_optimizer = 0
        self._seconds_saving = 0.0
        try:
            require_device(settings.gpu_name, settings.on_cpus, settings.gpus)
        except LookupError as error:
            fail(f"--measure: {error}", UNSUPPORTED)
        backward, initialize = torch.autograd.backward, dist.init_process_group

        def noticed_backward(*args: Any, **kwargs: Any) -> None:
            self._backward_passes += 1
            if self._backward_passes > MOST_PASSES_IN_A_STEP:
                fail("--measure: no torch.optim.Optimizer ends the script's steps, which it needs", UNSUPPORTED)
            backward(*args, **kwargs)

        def with_other_ranks(*args: Any, **kwargs: Any) -> None:
            options = inspect.signature(initialize).bind(*args, **kwargs).arguments
            launchers.join(settings, options, source_line())
            for rank in range(settings.gpus):
                settings.file(f"{rank}.wanted").touch()
            options.update(init_method=f"tcp://127.0.0.1:{settings.port}", store=None, rank=settings.rank,
                           world_size=settings.gpus)
            initialize(**options)

        replace(torch.autograd, backward=noticed_backward)
        for module in (dist, dist.distributed_c10d, dist.device_mesh):
            replace(module, init_process_group=with_other_ranks)
        libraries.skip_downloads()
        replace(torch, save=self._untimed(torch.save))
        after_import("safetensors.torch", lambda module: replace(module, save_file=self._untimed(module.save_file)))
        after_import("torch.distributed.checkpoint.state_dict_saver",
                     lambda module: replace(module, save=self._untimed(module.save)))
        register_optimizer_step_post_hook(torch._disable_dynamo(lambda optimizer, *args: self._on_update(optimizer)))

    def _untimed(self, save: Callable[..., Any]) -> Callable[..., Any]:
        """A predicted step has no checkpoint, so the clock stops while one is written."""
        @functools.wraps(save)
        def call(*args: Any, **kwargs: Any) -> Any:
            if self._ends and not self._settings.on_cpus:
                torch.cuda.synchronize()
            before, start = self._seconds_saving, time.perf_counter()
            result = save(*args, **kwargs)
            self._seconds_saving = before + time.perf_counter() - start  # One save may call another.
            return result

        return call

    @property
    def has_begun(self) -> bool:
        return bool(self._ends or self._backward_passes)

    def progress(self) -> str:
        return f"{len(self._ends)} real steps"

    def _on_update(self, optimizer: Any) -> None:
        """Steps end as in a capture."""
        if not self._backward_passes or self._first_optimizer not in (0, id(optimizer)):
            return
        self._backward_passes, self._first_optimizer = 0, id(optimizer)
        is_last = len(self._ends) == WARM_UP_STEPS + self._settings.measured_steps - 1
        # A synchronization in every step would keep the CPU from running ahead.
        if not self._settings.on_cpus and (is_last or len(self._ends) == WARM_UP_STEPS - 1):
            torch.cuda.synchronize()
        self._ends.append(time.perf_counter() - self._seconds_saving)
        if len(self._ends) % 5 == 0:
            say(self.progress())
        if is_last:
            self._write()

    def _write(self) -> None:
        ends = self._ends[WARM_UP_STEPS - 1:]
        times = [end - begin for begin, end in zip(ends, ends[1:])]
        # Only a CPU's steps are timed one by one.
        measured = {"step_time": f"{(statistics.median if self._settings.on_cpus else statistics.mean)(times):.6g} s",
                    "steps": len(times), "source": "stepcast capture --measure"}
        if not self._settings.on_cpus:
            measured.update(peak_memory=f"{torch.cuda.max_memory_allocated()} B", memory_kind="allocated")
        write_at_once(self._settings.file(f"{self._settings.rank}.result"), json.dumps(measured).encode())
        wait_for_the_end()

    def end_early(self) -> None:
        if self._ends:
            fail(f"--measure: the script ended after {self.progress()}, of which {WARM_UP_STEPS} warm up; let it train "
                 "longer, or measure fewer steps")
