"""Passes the contents of send/recv messages and of broadcast objects between captured ranks through files. Pipeline
stages need these contents to learn their input shapes."""
from __future__ import annotations

import collections
import pathlib
import pickle
import time
from typing import Any

import torch

from stepcast_capture.call_site import source_line
from stepcast_capture.settings import Settings, fail, write_at_once
from stepcast_capture.values import KnownValues

Tensor = Any


class Mailbox:
    def __init__(self, settings: Settings, values: KnownValues) -> None:
        self.peers: set[int] = set()
        self._settings, self._rank, self._values = settings, settings.rank, values
        self._counts: collections.Counter[tuple[int, int]] = collections.Counter()

    def send(self, peer: int, tensors: list[Tensor]) -> None:
        if file := self._next_file(peer, (self._rank, peer), tensors[0]):
            is_known = self._values.knows(tensors)
            data = self._values.get(tensors[0]).reshape(-1).contiguous().view(torch.uint8).tolist() if is_known else []
            write_at_once(file, bytes(data))

    def receive(self, peer: int, tensors: list[Tensor]) -> None:
        self._values.drop(tensors)
        file = self._next_file(peer, (peer, self._rank), tensors[0])
        if file is None:
            return
        self._wait_for(file, peer)
        if data := file.read_bytes():
            value = torch.frombuffer(bytearray(data), dtype=tensors[0].dtype)
            self._values.put(tensors[0], value.view(tensors[0].shape))

    def broadcast_objects(self, objects: list[Any], source: int, ranks: list[int]) -> bool:
        """Passes the Python objects of rank `source` to the other captured `ranks`, as scripts do with a tokenizer or
        a configuration. Returns False if `source` is not captured, so that its objects are not known."""
        key = (source, hash(tuple(ranks)))
        self._counts[key] += 1
        folder = self._settings.main_folder or self._settings.folder
        file = pathlib.Path(folder, f"{source}-{key[1]}-{self._counts[key]}.objects")
        if source == self._rank:
            write_at_once(file, pickle.dumps(objects))
        elif source == 0 or source in self.peers:
            self._wait_for(file, source)
            objects[:] = pickle.loads(file.read_bytes())
        return source in (self._rank, 0, *self.peers)

    def _wait_for(self, file: pathlib.Path, peer: int) -> None:
        while not file.exists():
            if self._settings.file(f"{peer}.result").exists() and not file.exists():
                fail(f"{source_line()}: rank {self._rank} waits for a message that rank {peer} never sent")
            time.sleep(0.05)

    def _next_file(self, peer: int, way: tuple[int, int], tensor: Tensor) -> pathlib.Path | None:
        """Requests that rank `peer` be captured too, and returns the file for the next message in the direction `way`
        (sender, receiver). Returns None for floating-point tensors: they are activations or gradients, whose values are
        unknown."""
        if peer not in self.peers:
            self.peers.add(peer)
            self._settings.file(f"{peer}.wanted").touch()
        if tensor.is_floating_point():
            return None
        self._counts[way] += 1
        return self._settings.file(f"{way[0]}-{way[1]}-{self._counts[way]}.message")
