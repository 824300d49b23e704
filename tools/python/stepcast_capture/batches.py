"""Determines a step's batch size from the model's inputs and from the number of samples that data loaders read."""
from __future__ import annotations

import collections
import dataclasses
import re
from collections.abc import Iterator, Mapping
from typing import Any

import torch

from stepcast_capture.models import Models, local_tensors
from stepcast_capture.patching import Call, replaces

Tensor = Any
BATCH_NAMES = ("input_ids", "tokens", "idx", "pixel_values", "input_features", "input_values", "sample", "x")
ATTENTION = re.compile(r"attention|flex|attn")
LOOKUPS = ("aten.embedding", "aten.index_select", "aten.index")
MAX_LEVELS = 4  # how deeply an input may be nested in lists and dicts


@dataclasses.dataclass
class Batch:
    """The number of samples and tokens that one rank processes in one step."""
    samples: int = 0
    tokens: int = 0
    seq_len: int = 0
    source: str = ""  # tells the user how the batch size was determined
    doubt: str = ""  # why the count may be wrong

    def __add__(self, other: Batch) -> Batch:
        return Batch(self.samples + other.samples, self.tokens + other.tokens, other.seq_len or self.seq_len,
                     other.source or self.source, other.doubt or self.doubt)


@dataclasses.dataclass
class ModelCall:
    """A call of a top-level PyTorch module. This object holds no tensor references, so it keeps no tensor alive."""
    model: int  # the id() of the module
    trained: int  # the number of its trainable parameters
    line: str
    shape: tuple[int, ...]  # the shape of the input that holds the batch
    is_integer: bool
    is_training: bool
    has_gradients: bool = False
    # True if the integer inputs are categorical features instead of tokens. This is assumed if they are passed to an
    # EmbeddingBag, or if their columns index different embedding tables.
    has_features: bool = False
    # The addresses of the embedding tables that are indexed by a single column of the input (one ID per sample).
    column_tables: set[tuple[int, int]] = dataclasses.field(default_factory=set)
    # Maps the address (storage, offset) of each integer input to its element count. The batch input comes first.
    elements: dict[tuple[int, int], int] = dataclasses.field(default_factory=dict)
    # Maps the address of each tensor of indices to the address of the embedding table that it indexed.
    tables: dict[tuple[int, int], tuple[int, int]] = dataclasses.field(default_factory=dict)

    def add_lookup(self, table: Tensor, ids: Tensor) -> None:
        self.tables[_place(ids)] = _place(table)
        if self.is_integer and ids.numel() == self.shape[0] and _place(ids)[0] == next(iter(self.elements))[0]:
            self.column_tables.add(_place(table))
            self.has_features |= len(self.column_tables) > 1

    def texts(self) -> list[int]:
        """Returns the token counts of the batch input and of every other input that indexes the same embedding
        table."""
        first = next(iter(self.elements))
        return [count for place, count in self.elements.items()
                if place == first or first in self.tables and self.tables.get(place) == self.tables[first]]


def _place(tensor: Tensor) -> tuple[int, int]:
    return tensor.untyped_storage()._cdata, tensor.storage_offset()


def _named_inputs(value: Any, name: str = "", level: int = 0) -> Iterator[tuple[str, Tensor]]:
    if isinstance(value, torch.Tensor):
        yield from ((name, tensor) for tensor in local_tensors(value)
                    if tensor.dim() and tensor.layout == torch.strided)
    elif level < MAX_LEVELS and isinstance(value, (Mapping, list, tuple)):
        for key, item in value.items() if isinstance(value, Mapping) else ((name, item) for item in value):
            yield from _named_inputs(item, str(key), level + 1)


def _times(calls: list[ModelCall], sizes: list[str], unit: str) -> str:
    """Describes the model's calls and their input size for the user, as in "2 x 8 x 512 tokens at train.py:12"."""
    count = f"{len(calls)} x " if len(set(sizes)) == 1 else f"{len(calls)} calls, the last of "
    return f"{count if len(calls) > 1 else ''}{sizes[-1]} {unit} at {calls[-1].line}"


class Batches:
    def __init__(self, models: Models) -> None:
        self._models = models
        self._calls: list[ModelCall] = []  # the calls in the current step
        self._current: ModelCall | None = None
        # The model, source line and array shapes of a model call whose inputs are NumPy arrays. The call is counted
        # later, when the model copies an array of such a shape to the GPU.
        self._awaits_upload: tuple[Any, str, list[tuple[int, ...]]] | None = None
        self._backward_passes: set[int] = set()
        self._has_attention = False
        self._drawn = [0]  # the number of samples that data loaders have fetched in each step
        self._loader_size = 0  # the size of the largest data loader batch in the latest step that fetched any
        self._rows = 0  # the sum, over all steps so far, of the batch sizes of the model's inputs
        self._count_drawn_samples()

    def add_call(self, model: Any, args: tuple[Any, ...], kwargs: dict[str, Any], line: str) -> None:
        inputs = list(_named_inputs([*args, kwargs]))
        inputs.sort(key=lambda pair: BATCH_NAMES.index(pair[0]) if pair[0] in BATCH_NAMES else len(BATCH_NAMES))
        self._current = self._awaits_upload = None
        if not self._models.trained_elements(model):
            return
        if not inputs:
            shapes = [value.shape for value in (*args, *kwargs.values()) if hasattr(value, "__array_interface__")]
            self._awaits_upload = (model, line, shapes) if shapes else None
            return
        batch = inputs[0][1]
        self._current = ModelCall(id(model), self._models.trained_elements(model), line, tuple(batch.shape),
                                  not batch.is_floating_point() and not batch.is_complex(), model.training)
        self._current.elements = {_place(tensor): tensor.numel() for name, tensor in inputs
                                  if not tensor.is_floating_point() and (tensor is batch or "decoder" not in name)}
        self._calls.append(self._current)

    def add_operator(self, name: str, inputs: list[Tensor], outputs: list[Tensor],
                     in_model_with_gradients: bool) -> None:
        if (task := torch._C._current_graph_task_id()) != -1:
            self._backward_passes.add(task)
            return
        if self._awaits_upload and name == "host_to_device":
            model, line, shapes = self._awaits_upload
            if outputs[0].shape in shapes:
                self.add_call(model, (outputs[0],), {}, line)
        self._has_attention = self._has_attention or bool(ATTENTION.search(name))
        if self._current and in_model_with_gradients:
            self._current.has_gradients = True
            self._current.has_features |= "embedding_bag" in name
            if name in LOOKUPS and len(inputs) == 2 and inputs[0].is_floating_point():
                self._current.add_lookup(*inputs)

    def inference_lines(self) -> list[str]:
        """Returns the source line of each call in this step that ran a trainable model without gradients."""
        return [call.line for call in self._calls if not call.has_gradients]

    def finish_step(self) -> Batch:
        calls = self._calls_of_main_model()
        batch = self._compared_with_loaders(calls) if calls else Batch()
        if not calls and self._drawn[-1]:
            batch = Batch(self._drawn[-1], source=f"{self._drawn[-1]} samples of the data loader")
        self._calls, self._current, self._has_attention = [], None, False
        self._backward_passes.clear()
        self._drawn.append(0)
        return batch

    def _is_text(self, call: ModelCall) -> bool:
        """Returns whether the call's input is tokens. A 1-D integer tensor may be one packed sequence, but in a model
        without attention it holds other IDs, such as those of users or atoms."""
        return call.is_integer and not call.has_features and (len(call.shape) == 2 and call.shape[1] > 1 or
                                                              len(call.shape) == 1 and self._has_attention)

    def _calls_of_main_model(self) -> list[ModelCall]:
        """Returns this step's calls of the main model, whose inputs define the batch size. A model with token inputs is
        preferred, and then the model with the most trainable parameters. Calls without gradients are assumed to read no
        new data, so they count only if no call has gradients."""
        calls = [call for call in self._calls if call.has_gradients] or \
            [call for call in self._calls if call.is_training]
        in_training = {call.model for call in calls if call.is_training}
        # If a model is also called in training mode, treat its calls in eval mode as validation and drop them.
        calls = [call for call in calls if call.is_training or call.model not in in_training]
        main = max(calls, key=lambda call: (self._is_text(call), call.trained), default=None)
        return [call for call in calls if main and call.model == main.model]

    def _of_model(self, calls: list[ModelCall], unit: str = "samples") -> Batch:
        if not all(map(self._is_text, calls)):
            return Batch(sum(call.shape[0] for call in calls),
                         source=_times(calls, [str(call.shape[0]) for call in calls], unit))
        sizes = [(f"{len(call.texts())} inputs like " if len(call.texts()) > 1 else "") +
                 " x ".join(map(str, call.shape)) for call in calls]
        return Batch(sum(call.shape[0] if len(call.shape) == 2 else 1 for call in calls),
                     sum(sum(call.texts()) for call in calls), calls[-1].shape[-1], _times(calls, sizes, "tokens"))

    def _compared_with_loaders(self, calls: list[ModelCall]) -> Batch:
        batch, size, shape = self._of_model(calls), self._loader_size, calls[-1].shape
        self._rows += batch.samples
        if not size:
            # More model calls than backward passes suggest that samples were counted twice. Apply this test to every
            # model with as many trainable parameters as the main one. For example, NeRF has a coarse and a fine network
            # of equal size.
            peers = collections.Counter(call.model for call in self._calls
                                        if call.has_gradients and call.is_training and call.trained == calls[0].trained)
            if max([len(calls), *peers.values()]) > len(self._backward_passes):
                batch.doubt = "the model runs several times for one backward pass, perhaps on the same samples"
            elif calls[-1].is_integer and not batch.tokens and shape[0] > 1 and shape[1:] in ((), (1,)):
                batch.doubt = "the model gets IDs, and no data loader shows how many of them make a sample"
            return batch
        # Keep the count from the model's inputs if it is consistent with the loader's. A loader may prefetch, or fetch
        # for several microbatches or ranks at once, but it never fetches fewer samples than the model uses.
        is_whole = all(call.shape[0] <= size and size % call.shape[0] == 0 for call in calls)
        is_packed = batch.tokens and (len(shape) == 1 or shape[0] == 1) and self._drawn[-1] > batch.samples and size > 1
        if batch.samples == self._drawn[-1] or is_whole and not is_packed and sum(self._drawn) >= self._rows:
            return batch
        steady = self._drawn[1:] or self._drawn
        mean_batches = max(round(sum(steady) / len(steady) / size), 1)
        samples = self._drawn[-1] if len(set(steady[-2:])) == 1 else size * mean_batches
        if not samples:  # Ignore the loader: it was read before training began, or does not supply the training data.
            return batch
        # Use the loader's count, and warn unless the mismatch has a known cause: the model may receive each sample
        # several times, packed, as nodes of a graph, or with the sequence dimension first.
        is_explained = batch.samples > samples or is_packed or shape[1:2] == (size,)
        source = f"{samples} samples of the data loader, as {self._of_model(calls, 'rows').source}"
        return Batch(samples, batch.tokens, batch.tokens // samples if shape[1:2] == (size,) else batch.seq_len, source,
                     "" if is_explained else "the data loader draws more samples than the model gets")

    def _count_drawn_samples(self) -> None:
        from torch.utils.data._utils import fetch

        def counted(call: Call, self_of_fetcher: Any, indices: Any) -> Any:
            batch = call()  # Fetch before counting, since an exhausted iterable dataset raises StopIteration.
            if self_of_fetcher.auto_collation:
                self._loader_size = max(len(indices), self._loader_size if self._drawn[-1] else 0)
                self._drawn[-1] += len(indices)
            return batch

        for fetcher in (fetch._MapDatasetFetcher, fetch._IterableDatasetFetcher):
            replaces(fetcher, "fetch")(lambda call, possibly_batched_index:
                                       counted(call, call.args[0], possibly_batched_index))
