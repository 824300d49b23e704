"""Records the GPUs and nodes that torchrun, Accelerate and DeepSpeed derive from 300 seeded command lines.

    PYTHONPATH=DeepSpeed python tests/oracles/launcher_parsers.py [SEED] > tests/frameworks/launchers.json

Each launcher runs up to the point where it would start a process or open a socket, on a node with 8 pretended GPUs.
A command that it rejects, or whose size is a range, has 0 GPUs. tests/tools/launchers_test.py reads the record.
"""
import argparse
import contextlib
import json
import os
import pathlib
import random
import sys
import tempfile
from typing import Any
from unittest import mock

with contextlib.redirect_stdout(sys.stderr):
    import accelerate
    import deepspeed
    import torch
    from accelerate.commands import launch
    from deepspeed.launcher import runner
    from torch.distributed import run

FILES = {"hosts": "a slots=8\n# b slots=8\nc slots=8\n\nd slots=4\n",
         "default_hosts": "a slots=8\nc slots=8\nd slots=8\n",
         "single.yaml": "compute_environment: LOCAL_MACHINE\ndistributed_type: 'NO'\n",
         "four.yaml": "compute_environment: LOCAL_MACHINE\ndistributed_type: MULTI_GPU\nnum_processes: 4\n",
         "two.yaml": "compute_environment: LOCAL_MACHINE\ndistributed_type: MULTI_GPU\nnum_processes: 16\n"
                     "num_machines: 2\n"}
# An option has its probability, its spellings and its values. A switch has no values.
OPTIONS = {
    "torchrun": [(.7, "--nnodes --nnode --nn", "1 2 2 3 4 4 2:2 1:4"),
                 (.75, "--nproc_per_node --nproc-per-node --nproc_per --nproc-p", "1 2 4 8 8 gpu auto"),
                 (.4, "--master_port --master-port --master_p", "29501"), (.2, "--node_rank --node_r", "0"),
                 (.2, "-t --tee -r", "3"), (.2, "--role", "deepspeed worker"), (.1, "--max_restarts --max-r", "2"),
                 (.1, "--virtual-local-rank", ""), (.05, "--nodes --num_gpus --n", "2")],
    "accelerate launch": [(.75, "--num_processes --num-processes", "1 2 3 4 8 8 16"),
                          (.3, "--num_machines --num-machines", "1 2 2 4"),
                          (.5, "--config_file --config-file", "single.yaml four.yaml two.yaml"),
                          (.2, "--multi_gpu --multi-gpu", ""), (.2, "-q --quiet --same_network", ""),
                          (.3, "--main_process_port", "29501"), (.2, "--mixed_precision", "no"),
                          (.1, "--gpu_ids", "all"), (.05, "--num_proc --nproc_per_node --num_gpus", "2")],
    "deepspeed": [(.6, "--hostfile -H --host", "hosts"), (.25, "--num_nodes --num_node", "1 2 3 -1"),
                  (.35, "--num_gpus --num_gpu --num_accelerators", "1 2 4 -1"),
                  (.2, "--include -i --inc", "localhost:0,1 localhost:2,2,3 a:0,1@c:0,1 a:0@a:1,2 a@c:0"),
                  (.2, "--exclude -e --excl", "d a:0,1 c@d:0 localhost:0"), (.3, "--master_port --master_p", "29501"),
                  (.2, "--no_local_rank -q --no_ssh_check", ""), (.05, "--nnodes --num-gpus --num", "2")]}
VARIABLES = [(.25, "CUDA_VISIBLE_DEVICES", "0,1 0,1,2,3 4,5,6"), (.15, "PET_NNODES", "2 3"),
             (.15, "PET_NPROC_PER_NODE", "2 8")]


class Started(BaseException):
    """Ends a launcher with its numbers of GPUs and nodes."""


def start_torchrun(arguments: argparse.Namespace) -> None:
    least, most = run.parse_min_max_nnodes(arguments.nnodes)
    raise Started(run.determine_local_world_size(arguments.nproc_per_node) * least * (least == most), least)


def start_deepspeed(hosts: dict[str, list[int]]) -> None:
    raise Started(sum(map(len, hosts.values())), len(hosts))


def size_of(launcher: str, words: list[str], variables: dict[str, str]) -> tuple[int, ...]:
    def devices() -> int:
        return len(os.environ.get("CUDA_VISIBLE_DEVICES", "0,1,2,3,4,5,6,7").split(","))

    gpu = mock.Mock(device_count=devices, visible_devices_envs=lambda: ["CUDA_VISIBLE_DEVICES"])
    stand_ins: dict[str, Any] = {
        "torch.cuda.device_count": devices, "torch.cuda.is_available": lambda: True,
        "torch.accelerator.device_count": devices, "torch.accelerator.is_available": lambda: True,
        "torch.accelerator.current_accelerator": lambda: torch.device("cuda"),
        "torch.distributed.run.run": start_torchrun, "accelerate.utils.launch.is_port_in_use": lambda _: False,
        "accelerate.commands.launch.check_cuda_p2p_ib_support": lambda: True,
        "accelerate.commands.launch.is_bf16_available": lambda _: True,
        "accelerate.commands.launch.default_config_file": "absent",
        "accelerate.commands.launch.simple_launcher": mock.Mock(side_effect=Started(1, 1)),
        "deepspeed.launcher.runner.subprocess": mock.Mock(check_output=lambda _: b"a"),
        "deepspeed.launcher.runner.get_accelerator": lambda: gpu,
        "deepspeed.launcher.runner.encode_world_info": start_deepspeed, "sys.argv": [launcher, *words, "train.py"]}
    with contextlib.ExitStack() as stack, mock.patch.dict(os.environ, variables):
        for name, stand_in in stand_ins.items():
            stack.enter_context(mock.patch(name, stand_in))
        try:
            {"torchrun": run, "accelerate launch": launch, "deepspeed": runner}[launcher].main()
        except Started as started:
            return started.args
        except (SystemExit, ValueError, IndexError):
            pass
    return 0, 0


def draw_case(launcher: str, draw: random.Random) -> list[object]:
    options = []
    for probability, spellings, values in OPTIONS[launcher]:
        for _ in range((draw.random() < probability) * draw.choice([1, 1, 1, 2])):
            name, value = draw.choice(spellings.split()), draw.choice(values.split() or [""])
            options.append(name + (draw.choice([" ", "=" if name[1] == "-" else ""]) + value if value else ""))
    if launcher == "accelerate launch":
        options.append("--machine_rank 0")
    draw.shuffle(options)
    variables = {name: draw.choice(values.split()) for chance, name, values in VARIABLES if draw.random() < chance}
    prefix = "".join(f"{name}={value} " for name, value in variables.items())
    prefix = draw.choice(["{}", "env {}", "export {}; "]).format(prefix) if prefix else ""
    words = " ".join(options).split()
    size = size_of(launcher, words, variables)
    if launcher == "deepspeed" and size[0] == 0:  # The command may rely on the cluster's default hostfile.
        with mock.patch.object(runner, "DLTS_HOSTFILE", "default_hosts"):
            size = size_of(launcher, words, variables)
    return [" ".join([prefix + launcher, *options]), *size]


def main() -> None:
    draw = random.Random(int(sys.argv[1]) if sys.argv[1:] else 1)
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder), contextlib.redirect_stdout(sys.stderr):
        for name, text in FILES.items():
            pathlib.Path(name).write_text(text)
        cases = ",\n".join(json.dumps(draw_case(launcher, draw)) for launcher in OPTIONS for _ in range(100))
    versions = {package.__name__: package.__version__ for package in (torch, accelerate)}
    versions["deepspeed"] = (pathlib.Path(deepspeed.__file__).parents[1] / "version.txt").read_text().strip()
    print(f'{{"versions": {json.dumps(versions)},\n"files": {json.dumps(FILES)},\n"cases": [\n{cases}]}}')


if __name__ == "__main__":
    main()
