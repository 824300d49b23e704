#!/usr/bin/env python3
"""planted_faults STEPCAST: checks `stepcast diagnose` on real PyTorch runs with known faults.

Two CPU processes train with DDP over Gloo, under torch.profiler. Rounds of a few steps alternate without and with a
fault, so that the machine's drift cancels. The fault's true cost is the median difference of their step times. The
table compares it with the median price of the first cause, and the exit code is 1 if most rounds name another cause or
the price is more than 20 % off. The slow link is a token bucket on the loopback interface of a new network namespace,
which needs `unshare`, `ip` and `tc`. Run this on an otherwise idle machine, with a Python that has PyTorch.
"""
import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import torch
import torch.distributed as dist
from torch.utils.data import DataLoader, Dataset

WIDTH, BATCH, STEPS, ROUNDS = 512, 1024, 4, 9
PAUSE, TINY_OPERATORS, SLOW_LINK = 0.06, 30000, 'tbf rate 400mbit burst 128kb latency 1s'
TOLERANCE = 0.2
# The cause to be named for each fault. Without a topology, a slow link shows as an upper bound on the communication.
FAULTS = {
    'one rank computes more': 'slow_rank',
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
        return STEPS + 1

    def __getitem__(self, index: int) -> torch.Tensor:
        time.sleep(self.stall)
        return self.batch


def profile_round(model: torch.nn.Module, fault: str, trace: Path) -> float:
    """Trains for one round, writes this rank's trace, and returns the mean step time."""
    is_second = dist.get_rank() == 1
    stalls = fault == 'both loaders stall' or (fault == 'one loader stalls' and is_second)
    batches = iter(DataLoader(Batches(PAUSE if stalls else 0), batch_size=None))
    optimizer = torch.optim.SGD(model.parameters(), lr=1e-3)
    counter, times = torch.zeros(4), []
    schedule = torch.profiler.schedule(wait=0, warmup=1, active=STEPS, repeat=1)
    with torch.profiler.profile(schedule=schedule, record_shapes=True) as profiler:
        for _ in range(STEPS + 1):
            began = time.perf_counter()
            batch = next(batches)
            if fault == 'one rank computes more' and is_second:
                batch = torch.cat([batch, batch])
            if fault == 'one rank sleeps' and is_second:
                time.sleep(PAUSE)
            for _ in range(TINY_OPERATORS if fault == 'loop of tiny operators' else 0):
                counter = counter + counter
            model(batch).square().mean().backward()
            optimizer.step()
            optimizer.zero_grad()
            times.append(time.perf_counter() - began)
            profiler.step()
    profiler.export_chrome_trace(str(trace))
    dist.barrier()
    return statistics.mean(times[1:])


def train(rank: int, fault: str, folder: Path) -> None:
    torch.set_num_threads(1)
    dist.init_process_group('gloo', store=dist.FileStore(str(folder / 'store'), 2), rank=rank, world_size=2)
    layers = [module for _ in range(4) for module in (torch.nn.Linear(WIDTH, WIDTH), torch.nn.GELU())]
    model = torch.nn.parallel.DistributedDataParallel(torch.nn.Sequential(*layers), bucket_cap_mb=1)
    throttles = fault == 'slow link' and rank == 0
    costs = []
    for number in range(ROUNDS):
        trace = folder / str(number) / f'rank{rank}.json'
        trace.parent.mkdir(exist_ok=True)
        healthy = profile_round(model, 'none', trace)
        if throttles:
            subprocess.run(f'tc qdisc add dev lo root {SLOW_LINK}'.split(), check=True)
        costs.append(profile_round(model, fault, trace) - healthy)
        if throttles:
            subprocess.run('tc qdisc del dev lo root'.split(), check=True)
    (folder / f'cost{rank}').write_text(str(statistics.median(costs)))
    dist.destroy_process_group()


def true_cost(fault: str, folder: Path) -> float:
    folder.mkdir()
    command = [sys.executable, '-W', 'ignore', __file__, '--train', fault, str(folder)]
    if fault == 'slow link':
        namespace = ['unshare', '--user', '--map-root-user', '--net']
        command = [*namespace, 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh', *command]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, env={**os.environ, 'GLOO_SOCKET_IFNAME': 'lo'})
    return float((folder / 'cost0').read_text())


def check(program: str, fault: str, folder: Path) -> bool:
    cost = true_cost(fault, folder)
    outputs = [subprocess.check_output([program, 'diagnose', folder / str(n), '--json']) for n in range(ROUNDS)]
    firsts = [json.loads(output)['causes'][0] for output in outputs]
    named = sum(first['kind'] == FAULTS[fault] for first in firsts)
    price = statistics.median(first['cost_s'] for first in firsts)
    error = price / cost - 1
    print(f'{fault:24}{named:9} of {ROUNDS}{cost * 1e3:8.1f} ms{price * 1e3:8.1f} ms{error:+9.1%}', flush=True)
    return named > ROUNDS / 2 and abs(error) <= TOLERANCE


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
    print(f'{"fault":24}{"named first":>14}{"cost":>11}{"price":>11}{"error":>9}')
    with tempfile.TemporaryDirectory() as scratch:
        folder = arguments.keep or Path(scratch)
        passed = [check(arguments.program, fault, folder / str(number)) for number, fault in enumerate(FAULTS)]
    return 0 if all(passed) else 1


if __name__ == '__main__':
    sys.exit(main())
