"""Replaces the torch.distributed functions that communicate with other ranks without transferring GPU tensors. The
replacements assume that all ranks hold the same values."""
from __future__ import annotations

import copy
from typing import Any, NoReturn

import torch.distributed as dist

from stepcast_capture.call_site import source_line
from stepcast_capture.patching import Call, replace_if_present, replaces, returning
from stepcast_capture.settings import UNSUPPORTED, fail


def _scatter_object_list(scatter_object_output_list: list[Any], scatter_object_input_list: list[Any] | None = None,
                         src: int | None = None, group: Any = None, group_src: int | None = None,
                         weights_only: bool = False) -> None:
    if scatter_object_input_list:
        scatter_object_output_list[0] = copy.deepcopy(scatter_object_input_list[dist.get_rank(group)])


def _refused(name: str) -> Any:
    def refuse(*args: Any, **kwargs: Any) -> NoReturn:
        fail(f"{source_line()}: capture does not support torch.distributed.{name}; turn off the option that uses it",
             UNSUPPORTED)
    return refuse


class Backends:
    """Creates every process group with the fake backend, while get_backend() reports the backend that was requested."""

    def __init__(self, default: str) -> None:
        self.of_world = default
        self._of_group: dict[str, str] = {}
        c10d = dist.distributed_c10d

        @replaces(c10d, "_new_process_group_helper")
        def make_fake_group(call: Call, backend: Any) -> Any:
            group, store = call(backend="fake", device_id=None, backend_options=None)
            if backend != "fake" and isinstance(group, dist.ProcessGroup):
                self._of_group[group.group_name] = str(backend)
            return group, store

        def get_backend(group: Any = None) -> str:
            c10d.get_backend(group)  # This raises an error for a group that this rank is not in.
            return self._of_group.get((group or dist.group.WORLD).group_name, self.of_world)

        def get_backend_config(group: Any = None) -> str:
            return str(dist.BackendConfig(dist.Backend(get_backend(group))))

        def split_group(parent_pg: Any = None, split_ranks: Any = None, *args: Any, **options: Any) -> Any:
            ranks = dist.get_process_group_ranks(parent_pg or dist.group.WORLD)
            return dist.new_subgroups_by_enumeration([[ranks[index] for index in split] for split in split_ranks],
                                                     group_desc=options.get("group_desc"))[0]

        # Patch these two functions only in torch.distributed, not in distributed_c10d. PyTorch's internal calls go
        # through distributed_c10d, and must see the fake backend.
        replace_if_present(dist, get_backend=get_backend, get_backend_config=get_backend_config)
        for module in (dist, c10d):
            replace_if_present(module, monitored_barrier=returning(None), scatter_object_list=_scatter_object_list,
                               split_group=split_group, shrink_group=_refused("shrink_group"),
                               _store_based_barrier=returning(None))
