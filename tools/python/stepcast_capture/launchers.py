"""Patches launchers (torchrun, Accelerate, DeepSpeed) so that each runs a single rank inside the launcher's process
instead of spawning all ranks. They still parse their options and set their environment variables."""
from __future__ import annotations

import multiprocessing.context
import os
import subprocess
import sys
from typing import Any

from stepcast_capture.command import Program, program_of
from stepcast_capture.patching import Call, after_import, replace, replace_if_present, replaces, returning
from stepcast_capture.settings import USAGE, Settings, fail, say


def local_rank(settings: Settings) -> int:
    """Returns the value of LOCAL_RANK. It is always 0 during a capture, which has only one fake GPU, and the actual
    local rank in a measured run on real devices."""
    return settings.rank % settings.gpus_per_node if settings.measured_steps else 0


def _set_variables(settings: Settings) -> None:
    """Sets the environment variables that torchrun sets. Without them, scripts assume a single GPU."""
    per_node = min(settings.gpus, settings.gpus_per_node)
    values = {"RANK": settings.rank, "WORLD_SIZE": settings.gpus, "LOCAL_RANK": local_rank(settings),
              "LOCAL_WORLD_SIZE": per_node, "GROUP_RANK": settings.rank // per_node, "MASTER_ADDR": "127.0.0.1",
              "MASTER_PORT": settings.port, "TORCHELASTIC_RUN_ID": "stepcast", "TORCHELASTIC_RESTART_COUNT": 0,
              "TORCHELASTIC_MAX_RESTARTS": 0, "GROUP_WORLD_SIZE": -(-settings.gpus // per_node), "ROLE_NAME": "default",
              "ROLE_RANK": settings.rank, "ROLE_WORLD_SIZE": settings.gpus, **settings.variables()}
    os.environ.update({name: str(value) for name, value in values.items()})


def _visible_gpus(settings: Settings) -> int:
    """Returns the number of GPUs that a launcher finds on a node. A variable that hides all GPUs is ignored."""
    visible = os.environ.get("CUDA_VISIBLE_DEVICES", "")
    return settings.gpus_per_node if visible in ("", "-1") else len(visible.strip(",").split(","))


def _take_count(settings: Settings, starter: str, nodes: list[int]) -> None:
    """Sets the world size to the sum of the ranks on the launcher's `nodes`, unless the user passed --gpus, and exports
    torchrun's environment variables."""
    count = sum(nodes)
    if not settings.gpus_are_stated:
        settings.gpus = count
    elif count != settings.gpus:
        say(f"{starter} would start {count} ranks, and --gpus makes them {settings.gpus}")
    if len(nodes) > 1 and (others := set(nodes) - {settings.gpus_per_node}):
        say(f"{starter} would start {min(others)} ranks on a node, but the prediction fills nodes of "
            f"{settings.gpus_per_node}")
    _set_variables(settings)


def _run(words: list[str], is_python: bool) -> None:
    if is_python:
        program_of(words).run()
    else:
        sys.exit(subprocess.call(words))


def _torchrun(settings: Settings, api: Any) -> None:
    @replaces(api, "launch_agent")
    def launch_agent(call: Call, config: Any, entrypoint: Any, args: list[Any]) -> None:
        _take_count(settings, "the launcher", [config.nproc_per_node] * config.max_nodes)
        words = [word.replace("${local_rank}", str(local_rank(settings))) if isinstance(word, str) else word
                 for word in args]
        if callable(entrypoint):
            entrypoint(*words)
        else:
            _run(words[1:] if words[:1] == ["-u"] else [entrypoint, *words], words[:1] == ["-u"])


def _accelerate(settings: Settings, launch: Any) -> None:
    """Patches Accelerate's single-process launcher. Its multi-GPU launchers call torchrun, which is already patched."""
    def simple_launcher(args: Any) -> None:
        words, variables = launch.prepare_simple_launcher_cmd_env(args)
        os.environ.update(variables)
        if settings.gpus_are_stated and settings.gpus > 1:
            _take_count(settings, "accelerate", [1])
        else:
            settings.gpus = 1
        _run(words[not args.no_python:], not args.no_python)

    replace(launch, simple_launcher=simple_launcher)
    replace_if_present(sys.modules["accelerate.utils.launch"], is_port_in_use=returning(False))


def _deepspeed(settings: Settings, runner: Any) -> None:
    def main(args: list[str] | None = None) -> None:
        options = runner.parse_args(args)
        has_filter, has_count = options.include or options.exclude, max(options.num_nodes, options.num_gpus) >= 0
        if has_filter and has_count:
            fail("deepspeed takes either --include or --exclude, or --num_nodes and --num_gpus; remove one kind", USAGE)
        hosts = runner.fetch_hostfile(options.hostfile)
        local = {"localhost": settings.gpus_per_node if has_filter or has_count else _visible_gpus(settings)}
        slots = runner.parse_inclusion_exclusion(hosts or local, options.include, options.exclude).values()
        nodes = [options.num_gpus if options.num_gpus > 0 else len(each) for each in slots]
        if options.num_nodes > 0:  # The host file may exist only on the cluster.
            nodes = nodes[:options.num_nodes] if hosts else nodes * options.num_nodes
        _take_count(settings, "deepspeed", nodes)
        rank = [] if options.no_local_rank else [f"--local_rank={local_rank(settings)}"]
        _run(["-m"] * options.module + [options.user_script, *rank, *options.user_args], not options.no_python)

    replace(runner, main=main)


def _own_ranks(settings: Settings, multiprocessing_of_torch: Any) -> None:
    def run_own_rank(fn: Any, args: tuple[Any, ...] = (), nprocs: int = 1, join: bool = True, *others: Any,
                     **options: Any) -> Any:
        if not settings.gpus_are_stated:
            _take_count(settings, "the script", [nprocs])
        fn(settings.rank % nprocs, *args)
        return None if join else multiprocessing_of_torch.ProcessContext([], [])  # No process is left to wait for.

    replace(multiprocessing_of_torch, spawn=run_own_rank, start_processes=run_own_rank)
    # Use one thread in forked children, because OpenMP would hang after a fork.
    os.register_at_fork(after_in_child=lambda: sys.modules["torch"].set_num_threads(1))


def join(settings: Settings, rank: Any, size: Any, source: str) -> None:
    """Checks the arguments of init_process_group(). If the script has forked its own ranks, all but the captured one
    exit here."""
    rank = int(os.environ.get("RANK", 0)) if rank in (-1, None) else rank
    if multiprocessing.parent_process() and rank != settings.rank:
        os._exit(0)
    size = int(os.environ.get("WORLD_SIZE", settings.gpus)) if size in (-1, None) else size
    if size != settings.gpus and settings.gpus_are_stated:
        fail(f"{source}: the script asks for {size} ranks, but --gpus is {settings.gpus}; make them equal", USAGE)
    settings.gpus = size


def install(settings: Settings, program: Program) -> None:
    if program.is_launcher and not settings.gpus_are_stated:
        settings.gpus = _visible_gpus(settings)  # By default, launchers use every visible GPU of the node.
    elif settings.gpus > 1 and not program.is_launcher:
        _set_variables(settings)
    # During a capture, replace multiprocessing's spawn with fork, so that children inherit the recorder and its fake
    # tensors. When the script is timed on real GPUs, keep spawn, since a forked process cannot use the GPU.
    if not settings.measured_steps:
        replace(multiprocessing.context.SpawnProcess, _Popen=staticmethod(multiprocessing.context.ForkProcess._Popen))
    after_import("torch.multiprocessing", lambda module: _own_ranks(settings, module))
    after_import("torch.distributed.launcher.api", lambda module: _torchrun(settings, module))
    after_import("accelerate.commands.launch", lambda module: _accelerate(settings, module))
    after_import("deepspeed.launcher.runner", lambda module: _deepspeed(settings, module))
