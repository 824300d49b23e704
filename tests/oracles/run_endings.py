"""Trains on two CPU ranks under torchrun and mpirun, ends each run in another way, and keeps the logs.

Usage: python run_endings.py FOLDER [LAUNCHER-ENDING ...]. It needs PyTorch and Open MPI.
"""
import datetime
import os
import re
import resource
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

ENDINGS = ("healthy", "interrupt", "crash", "kill", "hang", "hang-terminated")
STEPS, INTERRUPTED_STEP, FAULTY_STEP = 16, 8, 13


def train(ending: str) -> None:
    import torch
    import torch.distributed as dist

    rank = int(os.environ.get("RANK") or os.environ["OMPI_COMM_WORLD_RANK"])
    dist.init_process_group("gloo", rank=rank, world_size=2)
    group = dist.new_group(timeout=datetime.timedelta(seconds=3 if ending == "hang" else 60))
    weights = torch.ones(8, requires_grad=True)
    for step in range(1, STEPS + 1):
        start = time.perf_counter()
        if rank == 1 and step == FAULTY_STEP:
            if ending == "crash":
                raise ValueError("a bad batch")
            if ending == "kill":
                os.kill(os.getpid(), signal.SIGKILL)
            if ending.startswith("hang"):
                time.sleep(60)
        loss = weights.square().sum()
        gradient, = torch.autograd.grad(loss, weights)
        time.sleep(0.2)
        dist.all_reduce(gradient, group=group)
        weights.data -= 0.01 * gradient
        if rank == 0:
            seconds = time.perf_counter() - start
            print(f"step {step}/{STEPS} loss {loss.item():.3f} step_time {seconds:.3f} s", flush=True)
    dist.destroy_process_group()


def log_of(launcher: str, ending: str) -> str:
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = str(free.getsockname()[1])
    command = {"torchrun": [sys.executable, "-m", "torch.distributed.run", "--nproc-per-node=2", "--master-port", port],
               "mpirun": ["mpirun", "--allow-run-as-root", "--oversubscribe", "-n", "2", sys.executable]}[launcher]
    variables = {"MASTER_ADDR": "127.0.0.1", "MASTER_PORT": port, "GLOO_SOCKET_IFNAME": "lo", "OMP_NUM_THREADS": "1"}
    text = ""
    with subprocess.Popen([*command, __file__, "--rank", ending], env=os.environ | variables, text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as job:
        for line in job.stdout or ():
            text += line
            if line.startswith(f"step {INTERRUPTED_STEP}/") and ending == "interrupt":
                job.send_signal(signal.SIGINT)
            if line.startswith(f"step {FAULTY_STEP - 1}/") and ending == "hang-terminated":
                time.sleep(3)
                job.terminate()
    # Paths, the host's name and the quoted source lines of tracebacks are left out.
    text = re.sub(r"(?<![\w/])/(?:[\w.+-]+/)+", "", text).replace(socket.gethostname(), "node1")
    return re.sub(r"(?m)^(\[rank\d\]: )?    .*\n", "", text)


def main() -> None:
    if sys.argv[1] == "--rank":
        train(sys.argv[2])
        return
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    for name in sys.argv[2:] or [f"{launcher}-{ending}" for launcher in ("torchrun", "mpirun") for ending in ENDINGS]:
        Path(sys.argv[1], name + ".log").write_text(log_of(*name.split("-", 1)))


if __name__ == "__main__":
    main()
