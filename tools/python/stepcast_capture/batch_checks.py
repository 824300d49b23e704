"""Compares the counted batch with the sequences in it, with the replicas, and with the data that the ranks share."""
from __future__ import annotations

import dataclasses
from collections.abc import Callable

from stepcast_capture.batches import Batch
from stepcast_capture.other_replica import FirstData
from stepcast_capture.plan_checks import Replicas

# A rank may drop a few of the samples that it draws, such as those that are too long.
LEAST_USED_SHARE = 0.75


def checked(batch: Batch, replicas: Replicas, inputs: str, other_data: Callable[[], FirstData | None]) -> Batch:
    """Returns `batch` with the corrections and doubts that follow from the other evidence. `inputs` is the hash of this
    rank's first model input. `other_data` runs a rank of another replica, and is called only if that is needed."""
    batch = dataclasses.replace(batch)
    if replicas.context > 1 and batch.layer_rows * replicas.context == batch.tokens:
        # The model gets whole sequences and takes this rank's slice itself.
        batch.tokens, batch.seq_len = batch.layer_rows, batch.seq_len // replicas.context
        batch.source += f", split among {replicas.context} ranks"
    loader = batch.loader
    if replicas.doubt:
        batch.samples_doubt = batch.tokens_doubt = "the number of replicas is uncertain"
    elif loader and loader.has_standard_sampler and 0 < replicas.count < loader.shards:
        batch.samples_doubt = batch.tokens_doubt = _shards_disagree(loader.shards, replicas)
    elif loader and batch.drawn and replicas.count:
        _compare_draws(batch, replicas, inputs, other_data)
    return batch


def _shards_disagree(shards: int, replicas: Replicas) -> str:
    return f"the sampler divides the data among {shards} ranks, but the collectives show {replicas.count} replicas"


def _compare_draws(batch: Batch, replicas: Replicas, inputs: str, other_data: Callable[[], FirstData | None]) -> None:
    """Checks a count that rests on the data loader, which is right only if each replica draws other samples."""
    assert batch.loader
    loader, is_packed = batch.loader, batch.rows < batch.drawn
    # Without boundaries, the tokens that reach the model tell how many of the drawn samples a packed row holds.
    # Under context parallelism, a rank sees only some of the boundaries.
    share = batch.tokens * replicas.context / batch.drawn_tokens if is_packed and batch.drawn_tokens else 0
    used = batch.sequences if batch.sequences and replicas.context == 1 else share * batch.drawn
    uses_fewer = 0 < used < LEAST_USED_SHARE * batch.drawn
    if uses_fewer:
        batch.samples_doubt = f"the data loader draws {batch.drawn} samples, but the model gets about {used:.0f}"
    if replicas.count == 1 or is_packed and used and not uses_fewer:
        return
    if uses_fewer and used * replicas.count == batch.drawn:
        _share(batch, 1, replicas)
    elif loader.has_standard_sampler and loader.shards < replicas.count:
        if is_packed:
            _share(batch, loader.shards, replicas)
        else:
            batch.samples_doubt = batch.tokens_doubt = _shards_disagree(loader.shards, replicas)
    elif loader.first_draw and (uses_fewer or loader.shards != replicas.count):
        other = other_data()
        if other is None and is_packed and not uses_fewer:
            batch.samples_doubt = "nothing shows that the ranks draw different samples, or how many of them a row packs"
        if other is None or loader.first_draw not in other.draws:
            return
        inputs_differ = bool(inputs and other.inputs) and inputs != other.inputs
        if is_packed and (inputs_differ or uses_fewer):
            _share(batch, 1, replicas)
            return
        batch.samples_doubt = (f"ranks 0 and {replicas.neighbor} draw the same samples, although they count as "
                               "different replicas, which a DistributedSampler would prevent")
        batch.tokens_doubt = "" if inputs_differ else batch.samples_doubt


def _share(batch: Batch, shards: int, replicas: Replicas) -> None:
    """Counts this rank's share of the samples, which `shards` distinct loaders draw for all replicas."""
    total = batch.drawn * shards
    batch.samples = max(round(total / replicas.count), 1)
    batch.source = f"1/{replicas.count // shards} of the {batch.source}"
    batch.samples_doubt = "" if total % replicas.count == 0 else \
        f"the {replicas.count} replicas share {total} samples unevenly"
    batch.sequences = 0
