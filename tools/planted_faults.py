#!/usr/bin/env python3
"""planted_faults STEPCAST: checks `stepcast diagnose` on real PyTorch runs with known faults.

Two CPU processes train with DDP over Gloo, under torch.profiler, without a fault and with one at a time. A fault's
true cost is the difference of the mean step times. The table compares it with the first cause of the diagnosis, and
the exit code is 1 if that is another cause or more than 20 % off. The slow link is a token bucket on the loopback
interface of a new network namespace, which needs `unshare` and `tc`. Run this on an otherwise idle machine, with a
Python that has PyTorch.
"""
import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import torch
import torch.distributed as dist
from torch.utils.data import DataLoader, Dataset

WIDTH, BATCH, WARMUP, STEPS = 512, 2048, 5, 12
TOLERANCE = 0.2
SLOW_LINK = 'tbf rate 300mbit burst 128kb latency 1s'
# The cause to be named for each fault. Without a topology, a slow link shows as an upper bound on the communication.
FAULTS = {
    'more compute on one rank': 'slow_rank',
    'one rank sleeps': 'slow_rank',
    'slow link': 'communication',
    'both loaders stall': 'data_loading',
    'one loader stalls': 'data_loading',
    'loop of tiny operators': 'launch_bound',
}


class Batches(Dataset):
    def __init__(self, stall: float) -> None:
        self.batch, self.stall = torch.randn(BATCH, WIDTH), stall

    def __len__(self) -> int:
        return WARMUP + STEPS

    def __getitem__(self, index: int) -> torch.Tensor:
        time.sleep(self.stall)
        return self.batch


def train(rank: int, fault: str, folder: Path) -> None:
    torch.set_num_threads(1)
    dist.init_process_group('gloo', store=dist.FileStore(str(folder / 'store'), 2), rank=rank, world_size=2)
    layers = [module for _ in range(4) for module in (torch.nn.Linear(WIDTH, WIDTH), torch.nn.GELU())]
    model = torch.nn.parallel.DistributedDataParallel(torch.nn.Sequential(*layers), bucket_cap_mb=1)
    optimizer = torch.optim.SGD(model.parameters(), lr=1e-3)
    stalls = fault == 'both loaders stall' or (fault == 'one loader stalls' and rank == 1)
    batches = iter(DataLoader(Batches(0.06 if stalls else 0), batch_size=None))
    counter, times = torch.zeros(4), []
    schedule = torch.profiler.schedule(wait=WARMUP - 1, warmup=1, active=STEPS)
    with torch.profiler.profile(schedule=schedule, record_shapes=True) as profiler:
        for _ in range(WARMUP + STEPS):
            began = time.perf_counter()
            batch = next(batches)
            if fault == 'more compute on one rank' and rank == 1:
                batch = torch.cat([batch, batch])
            if fault == 'one rank sleeps' and rank == 1:
                time.sleep(0.06)
            if fault == 'loop of tiny operators':
                for _ in range(8000):
                    counter = counter + counter
            model(batch).square().mean().backward()
            optimizer.step()
            optimizer.zero_grad()
            times.append(time.perf_counter() - began)
            profiler.step()
    profiler.export_chrome_trace(str(folder / f'rank{rank}.json'))
    (folder / f'rank{rank}.time').write_text(str(sum(times[WARMUP:]) / STEPS))
    dist.destroy_process_group()


def mean_step(fault: str, folder: Path) -> float:
    folder.mkdir()
    command = [sys.executable, '-W', 'ignore', __file__, '--train', fault, str(folder)]
    if fault == 'slow link':
        throttle = f'ip link set lo up && tc qdisc add dev lo root {SLOW_LINK} && exec "$@"'
        command = ['unshare', '--user', '--map-root-user', '--net', 'sh', '-c', throttle, 'sh', *command]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, env={**os.environ, 'GLOO_SOCKET_IFNAME': 'lo'})
    return float((folder / 'rank0.time').read_text())


def check(program: str, folder: Path) -> bool:
    passed = True
    print(f'{"fault":26}{"cost":>9}   {"first cause":16}{"price":>9}{"error":>9}')
    for number, (fault, expected) in enumerate(FAULTS.items()):
        healthy = mean_step('none', folder / f'{number}-healthy')
        cost = mean_step(fault, folder / str(number)) - healthy
        output = subprocess.check_output([program, 'diagnose', str(folder / str(number)), '--json'])
        first = json.loads(output)['causes'][0]
        error = first['cost_s'] / cost - 1
        passed &= first['kind'] == expected and abs(error) <= TOLERANCE
        price = f'{first["kind"]:16}{first["cost_s"] * 1e3:6.1f} ms'
        print(f'{fault:26}{cost * 1e3:6.1f} ms   {price}{error:+9.1%}', flush=True)
    return passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.split('\n')[0])
    parser.add_argument('program', nargs='?', default='stepcast')
    parser.add_argument('--keep', type=Path, help='an empty folder in which to keep the traces')
    parser.add_argument('--train', nargs=2, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.train:
        fault, traces = arguments.train
        torch.multiprocessing.start_processes(train, (fault, Path(traces)), nprocs=2, start_method='fork')
        return 0
    with tempfile.TemporaryDirectory() as folder:
        return 0 if check(arguments.program, arguments.keep or Path(folder)) else 1


if __name__ == '__main__':
    sys.exit(main())
