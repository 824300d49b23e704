"""`capture --measure`: lets the script really train on this machine, and times its steps."""
from __future__ import annotations

import json
import statistics
import time
from typing import Any

import torch
import torch.distributed as dist
from torch.optim.optimizer import register_optimizer_step_post_hook

from stepcast_capture import launchers, libraries
from stepcast_capture.call_site import source_line
from stepcast_capture.devices import require_device
from stepcast_capture.patching import Call, after_import, replace, replaces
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

        @replaces(torch.autograd, "backward")
        def noticed_backward(call: Call) -> None:
            self._backward_passes += 1
            if self._backward_passes > MOST_PASSES_IN_A_STEP:
                fail("--measure: no torch.optim.Optimizer ends the script's steps, which it needs", UNSUPPORTED)
            call()

        @replaces(dist.distributed_c10d, "init_process_group")
        def with_other_ranks(call: Call, rank: int | None, world_size: int | None) -> None:
            launchers.join(settings, rank, world_size, source_line())
            for other in range(settings.gpus):
                settings.file(f"{other}.wanted").touch()
            call(init_method=f"tcp://127.0.0.1:{settings.port}", store=None, rank=settings.rank,
                 world_size=settings.gpus)

        for module in (dist, dist.device_mesh):
            replace(module, init_process_group=dist.distributed_c10d.init_process_group)
        libraries.skip_downloads()
        replaces(torch, "save")(self._untimed)
        after_import("safetensors.torch", lambda module: replaces(module, "save_file")(self._untimed))
        after_import("torch.distributed.checkpoint.state_dict_saver",
                     lambda module: replaces(module, "save")(self._untimed))
        register_optimizer_step_post_hook(torch._disable_dynamo(lambda optimizer, *args: self._on_update(optimizer)))

    def _untimed(self, save: Call) -> Any:
        """A predicted step has no checkpoint, so the clock stops while one is written."""
        if self._ends and not self._settings.on_cpus:
            torch.cuda.synchronize()
        before, start = self._seconds_saving, time.perf_counter()
        result = save()
        self._seconds_saving = before + time.perf_counter() - start  # One save may call another.
        return result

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
