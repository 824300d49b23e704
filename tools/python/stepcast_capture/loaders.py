"""Runs each DataLoader in the rank's own process, without worker processes. If the script asked for workers,
get_worker_info() tells the dataset that it is worker 0 of 1."""
from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any

import torch
from torch.utils.data._utils import collate, worker

from stepcast_capture.patching import Call, member, replaces
from stepcast_capture.pinned import pin

IN_THIS_PROCESS = {"num_workers": 0, "pin_memory": False, "persistent_workers": False, "timeout": 0}


@contextlib.contextmanager
def _as_worker(info: Any) -> Iterator[None]:
    outer, worker._worker_info = member(worker, "_worker_info"), info
    try:
        yield
    finally:
        worker._worker_info = outer


def install() -> None:
    @replaces(torch.utils.data.DataLoader, "__iter__")
    def iterate_without_workers(call: Call, self: Any) -> Any:
        # The loader gets its settings back, since Lightning and Accelerate build other loaders from them.
        settings = {name: getattr(self, name) for name in IN_THIS_PROCESS}
        has_workers, pins = settings["num_workers"] > 0, settings["pin_memory"]
        info = worker.WorkerInfo(id=0, num_workers=1, seed=0, dataset=self.dataset) if has_workers else None
        vars(self).update(IN_THIS_PROCESS)
        try:
            with _as_worker(info):
                if has_workers and self.worker_init_fn:
                    self.worker_init_fn(0)
                batches = call()
        finally:
            vars(self).update(settings)
        if isinstance(batches, torch.utils.data.dataloader._BaseDataLoaderIter):
            batches.worker_info, batches.pins = info, pins
        return batches

    @replaces(torch.utils.data.dataloader._SingleProcessDataLoaderIter, "_next_data")
    def fetch_as_worker(call: Call, self: Any) -> Any:
        with _as_worker(getattr(self, "worker_info", None)):
            return pin(call()) if getattr(self, "pins", False) else call()

    stack = collate.default_collate_fn_map[torch.Tensor]

    def stack_in_private_memory(*args: Any, **kwargs: Any) -> Any:
        """Collates tensors with the worker info cleared. Otherwise PyTorch would put the batch in shared memory."""
        with _as_worker(None):
            return stack(*args, **kwargs)

    collate.default_collate_fn_map[torch.Tensor] = stack_in_private_memory
