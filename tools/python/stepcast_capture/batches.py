"""Determines a step's batch size from the model's inputs and from the number of samples that data loaders read."""
from __future__ import annotations

import collections
import dataclasses
import re
from collections.abc import Iterator, Mapping
from typing import Any

import torch
from torch.utils._python_dispatch import _disable_current_modes

from stepcast_capture import drawn_data, row_contents
from stepcast_capture.log import Operator
from stepcast_capture.models import Models, local_tensors
from stepcast_capture.other_replica import FirstData, OtherReplica
from stepcast_capture.recorder import Recorder
from stepcast_capture.settings import printable
from stepcast_capture.values import KnownValues

Tensor = Any
BATCH_NAMES = ("input_ids", "tokens", "idx", "pixel_values", "input_features", "input_values", "sample", "x")
ATTENTION = re.compile(r"attention|flex|attn")
LOOKUPS = ("aten.embedding", "aten.index_select", "aten.index")
MAX_LEVELS = 4  # how deeply an input may be nested in lists and dicts
LEAST_VOCABULARY = 1000  # A smaller table may hold token types or relative positions.
MAX_VIEWS = 4  # A concatenation of more tensors is taken to collate samples.


@dataclasses.dataclass
class Batch:
    """The number of samples and tokens that one rank processes in one step."""
    samples: int = 0
    tokens: int = 0
    seq_len: int = 0
    source: str = ""  # tells the user how the batch size was determined
    doubt: str = ""  # why both counts may be wrong
    samples_doubt: str = ""
    tokens_doubt: str = ""
    # The evidence for batch_checks.py. A count is 0 if it is not known.
    rows: int = 0  # the rows of the model's inputs
    sequences: int = 0  # the sequences whose boundaries those inputs mark
    layer_rows: int = 0  # the rows that most of the model's GEMMs get
    drawn: int = 0  # the samples that data loaders have read, if `samples` equals them
    drawn_tokens: int = 0  # the tokens in those samples, before collation
    loader: drawn_data.Source | None = None  # the loader that has read the most

    def __add__(self, other: Batch) -> Batch:
        counts = ("samples", "tokens", "rows", "sequences", "layer_rows", "drawn", "drawn_tokens")
        return Batch(**{name: getattr(self, name) + value if name in counts else value or getattr(self, name)
                        for name, value in vars(other).items()})

    def header(self) -> dict[str, Any]:
        optional = {"samples_doubt": self.samples_doubt, "tokens_doubt": self.tokens_doubt,
                    "packed_sequences": self.sequences if self.sequences > self.samples == self.rows else 0}
        return {"samples": self.samples, "tokens": self.tokens, "seq_len": self.seq_len,
                "batch_source": printable(self.source), "batch_doubt": self.doubt,
                **{key: value for key, value in optional.items() if value}}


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
    sequences: int = 0  # the sequences whose boundaries its inputs mark
    repeats: str = ""  # why a sample may have several rows
    input_hash: str = ""  # set only until the first forward pass with gradients
    # The addresses of the IDs that look like other sequences of the same samples, such as a decoder's targets.
    other_sequences: set[tuple[int, int]] = dataclasses.field(default_factory=set)
    is_encoder_decoder: bool = False  # whether the configuration of a Transformers model says so
    gemm_rows: collections.Counter[int] = dataclasses.field(default_factory=collections.Counter)

    def add_lookup(self, table: Tensor, ids: Tensor, values: KnownValues) -> None:
        self.tables[_place(ids)] = _place(table)
        if self.is_integer and ids.numel() == self.shape[0] and _place(ids)[0] == next(iter(self.elements))[0]:
            self.column_tables.add(_place(table))
            self.has_features |= len(self.column_tables) > 1
        if self.is_integer and len(self.shape) == ids.dim() == 2 and table.shape[0] >= LEAST_VOCABULARY and \
                ids.shape[0] == self.shape[0] and 1 < ids.shape[1] != self.shape[1] and \
                next(iter(self.elements)) in self.tables and _place(ids)[0] != next(iter(self.elements))[0]:
            with _disable_current_modes():
                counts_up = values.knows([ids]) and row_contents.are_positions(values.get(ids))
            if not counts_up or _place(table) == self.tables[next(iter(self.elements))]:
                self.other_sequences.add(_place(ids))

    def _text_places(self) -> list[tuple[int, int]]:
        first = next(iter(self.elements))
        return [place for place in self.elements
                if place == first or first in self.tables and self.tables.get(place) == self.tables[first]]

    def texts(self) -> list[int]:
        """Returns the token counts of the batch input and of every other input that indexes the same embedding
        table."""
        return [self.elements[place] for place in self._text_places()]

    def has_uncounted_text(self) -> bool:
        counted = self._text_places()
        return len(counted) == 1 and (self.is_encoder_decoder or bool(self.other_sequences - set(counted)))


def _place(tensor: Tensor) -> tuple[int, int]:
    return tensor.untyped_storage()._cdata, tensor.storage_offset()


def _named_inputs(value: Any, name: str = "", level: int = 0) -> Iterator[tuple[str, Tensor]]:
    if isinstance(value, torch.Tensor):
        yield from ((name, tensor) for tensor in local_tensors(value)
                    if tensor.dim() and tensor.layout == torch.strided)
    elif level < MAX_LEVELS and isinstance(value, (Mapping, list, tuple)):
        for key, item in value.items() if isinstance(value, Mapping) else ((name, item) for item in value):
            yield from _named_inputs(item, str(key), level + 1)


def _batch_first(inputs: list[tuple[str, Tensor]]) -> list[tuple[str, Tensor]]:
    """Returns a model's inputs with the one that holds the batch first. Positional inputs have the name ""."""
    def rank(index: int) -> int:
        name, tensor = inputs[index]
        if name in BATCH_NAMES:
            return BATCH_NAMES.index(name)
        if tensor.dtype not in (torch.int32, torch.int64):
            return len(BATCH_NAMES)
        if not index and not name and tensor.dim() == 2 and any(
                key == "pixel_values" and other.shape[:1] != tensor.shape[:1] for key, other in inputs):
            return BATCH_NAMES.index("idx")  # These are tokens, as in model(ids, pixel_values=patches).
        # One integer for each image is a timestep or a label, and not a token of a packed sequence.
        return len(BATCH_NAMES) + any(other.dim() >= 4 and other.shape[-2] > 1 and other.shape[:1] == tensor.shape
                                      for _, other in inputs)

    return [inputs[index] for index in sorted(range(len(inputs)), key=rank)]


def _times(calls: list[ModelCall], sizes: list[str], unit: str) -> str:
    """Describes the model's calls and their input size for the user, as in "2 x 8 x 512 tokens at train.py:12"."""
    count = f"{len(calls)} x " if len(set(sizes)) == 1 else f"{len(calls)} calls, the last of "
    return f"{count if len(calls) > 1 else ''}{sizes[-1]} {unit} at {calls[-1].line}"


class Batches:
    def __init__(self, models: Models, recorder: Recorder, other_replica: OtherReplica) -> None:
        self._models, self._recorder, self._other_replica = models, recorder, other_replica
        self.first_data, self._has_first_data = FirstData(), False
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
        self._loaders: collections.Counter[drawn_data.Source] = collections.Counter()  # their samples in this step
        self._all_drawn_tokens = 0
        # Maps the allocation ID of a tensor that was concatenated along its rows to the number of its parts.
        self._stacked: dict[int, int] = {}
        drawn_data.observe(self._add_first_draw, self._add_draw)

    def add_call(self, model: Any, args: tuple[Any, ...], kwargs: dict[str, Any], line: str) -> None:
        inputs = _batch_first(list(_named_inputs([*args, kwargs])))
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
        configuration = getattr(getattr(model, "module", model), "config", None)
        self._current.is_encoder_decoder = getattr(type(configuration), "model_type", None) is not None and \
            getattr(configuration, "is_encoder_decoder", False) is True
        self._calls.append(self._current)
        with _disable_current_modes():
            self._read_rows(self._current, batch, [tensor for _, tensor in inputs[1:]])

    def _read_rows(self, call: ModelCall, batch: Tensor, others: list[Tensor]) -> None:
        values, allocation = self._recorder.values, self._recorder.log.allocation_of(batch)
        if allocation and allocation.number in self._stacked:
            call.repeats = f"the model's input joins {self._stacked[allocation.number]} batches, such as pairs or views"
        if not call.is_integer or batch.dim() > 2 or batch.is_meta or not batch.numel():
            return
        call.sequences = row_contents.packed_sequences(batch, [
            values.get(other) for other in others if other.dtype in (torch.int32, torch.int64) and other.dim() <= 2 and
            not other.is_meta and values.knows([other])])
        if values.knows([batch]):
            if not self._has_first_data:
                call.input_hash = drawn_data.hash_of([values.get(batch)])
            if batch.dim() == 2 and row_contents.has_shared_prompts(values.get(batch)):
                call.repeats = "several rows of the model's input begin with the same prompt, as pairs do"

    def _follow_stacking(self, operator: Operator) -> None:
        """Notes tensors that consist of a few equal batches, and those that are computed from them row by row."""
        shapes = [facts[2] for facts in operator.inputs]
        for number, _, shape, _, _ in operator.outputs:
            if operator.name == "aten.cat" and 1 < len(shapes) <= MAX_VIEWS and len(set(shapes)) == 1 and \
                    len(shape) > 1 and shape[0] > shapes[0][0] and (shapes[0][0] > 1 or len(shapes) == 2):
                self._stacked[number] = len(shapes)
            elif shapes and operator.inputs[0][0] in self._stacked and shape[:1] == shapes[0][:1]:
                self._stacked[number] = self._stacked[operator.inputs[0][0]]

    def add_operator(self, operator: Operator, inputs: list[Tensor], outputs: list[Tensor],
                     in_model_with_gradients: bool) -> None:
        name = operator.name
        if (task := torch._C._current_graph_task_id()) != -1:
            self._backward_passes.add(task)
            return
        if self._awaits_upload and name == "host_to_device":
            model, line, shapes = self._awaits_upload
            if outputs[0].shape in shapes:
                self.add_call(model, (outputs[0],), {}, line)
        self._has_attention = self._has_attention or bool(ATTENTION.search(name))
        if not operator.site.module:
            self._follow_stacking(operator)
        if self._current and in_model_with_gradients:
            self._current.has_gradients = True
            if self.first_data.draws and not self._has_first_data:
                self.first_data.inputs, self._has_first_data = self._current.input_hash, True
                self._other_replica.report(self.first_data, is_complete=True)
            if name in ("aten.mm", "aten.addmm", "aten._scaled_mm", "aten._int_mm"):
                self._current.gemm_rows[outputs[0].shape[0]] += 1
            self._current.has_features |= "embedding_bag" in name
            if name in LOOKUPS and len(inputs) == 2 and inputs[0].is_floating_point():
                self._current.add_lookup(inputs[0], inputs[1], self._recorder.values)
            elif name.startswith("inductor.") and "embedding" in name:
                self._add_compiled_lookup(self._current, inputs)

    def _add_compiled_lookup(self, call: ModelCall, inputs: list[Tensor]) -> None:
        """Takes a fused kernel's largest matrix to be the table that it indexes, if it reads only one of the model's
        integer inputs."""
        ids = [tensor for tensor in inputs if tensor.dtype in (torch.int32, torch.int64) and
               _place(tensor) in call.elements]
        tables = [tensor for tensor in inputs if tensor.is_floating_point() and tensor.dim() == 2]
        if len(ids) == 1 and tables:
            call.add_lookup(max(tables, key=torch.numel), ids[0], self._recorder.values)

    def inference_lines(self) -> list[str]:
        """Returns the source line of each call in this step that ran a trainable model without gradients."""
        return [call.line for call in self._calls if not call.has_gradients]

    def finish_step(self) -> Batch:
        calls = self._calls_of_main_model()
        batch = self._compared_with_loaders(calls) if calls else Batch()
        if not calls and self._drawn[-1]:
            batch = Batch(self._drawn[-1], source=f"{self._drawn[-1]} samples of the data loader")
        batch.loader = next((loader for loader, _ in self._loaders.most_common(1)), None)
        if calls:
            batch.rows = self._of_model(calls).samples
            if batch.tokens and any(call.has_uncounted_text() for call in calls):
                batch.tokens_doubt = "the model also embeds a second sequence for each sample, such as a decoder's"
            batch.layer_rows = sum(rows for call in calls for rows, _ in call.gemm_rows.most_common(1))
            batch.sequences = sum(call.sequences for call in calls) if all(call.sequences for call in calls) else 0
            if batch.samples == self._drawn[-1] or batch.samples != batch.rows:
                batch.drawn = batch.samples
                # A loader may read ahead, so use the mean length of all its samples.
                batch.drawn_tokens = self._all_drawn_tokens * batch.drawn // max(sum(self._drawn), 1)
            else:
                batch.samples_doubt = batch.samples_doubt or calls[-1].repeats
        self._loaders.clear()
        self._stacked.clear()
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
        preferred, and then the model with the most updated parameters. Calls without gradients are assumed to read no
        new data, so they count only if no call has gradients."""
        calls = [call for call in self._calls if call.has_gradients] or \
            [call for call in self._calls if call.is_training]
        in_training = {call.model for call in calls if call.is_training}
        # If a model is also called in training mode, treat its calls in eval mode as validation and drop them.
        calls = [call for call in calls if call.is_training or call.model not in in_training]
        updated = self._models.updated_elements()
        main = max(calls, key=lambda call: (self._is_text(call), updated.get(call.model, 0), call.trained),
                   default=None)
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
            if shape[1:2] == (size,) and batch.samples < self._drawn[-1] == size * len(calls):
                batch.samples_doubt = "the data loader's batch size is the second dimension of the model's input"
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
                     samples_doubt="" if is_explained else "the data loader draws more samples than the model gets")

    def _add_first_draw(self, digest: str) -> None:
        if not self._has_first_data:
            self.first_data.draws.append(digest)
            self._other_replica.report(self.first_data, is_complete=False)

    def _add_draw(self, loader: drawn_data.Source, samples: int, tokens: int) -> None:
        self._all_drawn_tokens += tokens
        self._loader_size = max(samples, self._loader_size if self._drawn[-1] else 0)
        self._drawn[-1] += samples
        self._loaders[loader] += samples
