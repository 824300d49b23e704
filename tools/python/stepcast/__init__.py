"""Predicts the time, memory and cost of a distributed training step on a cluster.

    import stepcast

    step = stepcast.predict("llama3-70b-256xh100")
    step.expected_step_time_s, step.expected_cost_per_step_usd, step.fit

    best = stepcast.search("llama3-70b-256xh100", gpus=[128, 256]).best
    stepcast.predict("llama3-70b-256xh100", num_gpus=best.num_gpus, plan=best.plan)

    stepcast.predict(model="Qwen/Qwen3-32B", topology="h100", gpus=1, qlora=True, samples="50k")
    stepcast.search(model="qwen3-30b-a3b", tokens="3T", deadline="60d").recommendation

A scenario is a shipped name, a file or a dict. Each flag of the command is a keyword with the same
meaning (tp=8, seq_len=4096, set=[...], measured=[...]). Other keywords override the scenario's keys as
--set does: a dict sets its fields (plan={"micro_batch_size": 2} keeps the rest of the plan), None removes
a key, and a plan returned by search() replaces the scenario's. `model` may be a Transformers configuration.

Results are the JSON documents of `stepcast ... --json`, described in the manual; their keys are also
attributes. Each entry of a result's `warnings` is also issued as a StepcastWarning.

Unless the keywords are the keys of a complete scenario, a query without a scenario gets the defaults of
the command line, which the result lists in `assumed`.

The stepcast program does the work, in a process that is reused across queries. It is found in
$STEPCAST_PROGRAM, else in this package where a wheel bundled it, else on the PATH.
"""

from __future__ import annotations

import atexit
import os
import threading
from collections.abc import Sequence
from typing import Any

from stepcast.answers import Answer, Collective, Explanation, Networks, Offers, Plan, Plans, RlStep, Step, Study, Tuning
from stepcast.worker import Paths, Scenario, StepcastError, StepcastWarning, Varied, Worker

__all__ = [
    "Answer",
    "Collective",
    "Explanation",
    "Networks",
    "Offers",
    "Plan",
    "Plans",
    "RlStep",
    "Scenario",
    "Step",
    "StepcastError",
    "StepcastWarning",
    "Study",
    "Tuning",
    "Worker",
    "collective",
    "explain",
    "models",
    "predict",
    "search",
    "tune",
]

_lock = threading.Lock()
_shared: Worker | None = None


def _worker() -> Worker:
    """Returns the worker shared by this module's functions. Starts a new worker if the previous one has died, or if
    os.environ has changed since it started."""
    global _shared
    with _lock:
        if _shared is not None and _shared.environment != os.environ:
            _shared.close()
        if _shared is None or not _shared.alive:
            _shared = Worker()
            atexit.register(_shared.close)
        return _shared


def predict(
    scenario: Scenario | None = None, *, tokens: float | str | None = None, ignore_memory: bool = False, **changes: Any
) -> Step:
    """Predicts the time, memory, cost and energy of a step; with `tokens`, also of the entire run."""
    return _worker().predict(scenario, tokens=tokens, ignore_memory=ignore_memory, **changes)


def search(
    scenario: Scenario | None = None,
    *,
    gpus: int | str | Sequence[int | str] = (),
    goal: str | None = None,
    free: Sequence[str] = (),
    fix: Sequence[str] = (),
    within: float | None = None,
    top: int | None = None,
    tokens: float | str | None = None,
    deadline: str | None = None,
    budget: float | str | None = None,
    confidence: float | None = None,
    topologies: Paths = (),
    offers: Paths = (),
    **changes: Any,
) -> Plans:
    """Finds the best plan for the scenario's model and cluster, and all plans tied with it.

    With a deadline ("60d"), a budget in USD, topologies or files of offers, it compares clusters and returns Offers.
    `confidence` is the probability in percent with which the limits must be met. The other modes of the command return
    Networks, RlStep, Tuning or Study.
    """
    return _worker().search(
        scenario, gpus=gpus, goal=goal, free=free, fix=fix, within=within, top=top, tokens=tokens,
        deadline=deadline, budget=budget, confidence=confidence, topologies=topologies, offers=offers, **changes
    )


def tune(scenario: Scenario | None = None, *, vary: Varied, **changes: Any) -> Tuning:
    """Predicts each combination of the values in `vary`, such as {"tp": [1, 2]}, and keeps the rest of the plan.

    search(vary=...) finds the best plan for each instead. In both, pair=["gpus", "gbs"] names the fields whose values
    go together, and to_pandas() has a row for each combination.
    """
    return _worker().tune(scenario, vary=vary, **changes)


def explain(scenario: Scenario | None = None, **changes: Any) -> Explanation:
    """Finds bottlenecks: returns the sensitivity of the step time to each hardware speed, such as FLOP/s or bandwidth.

    For a captured script, the result's `advice` lists edits that make the script faster. `check=True` captures the
    script again with those edits applied.
    """
    return _worker().explain(scenario, **changes)


def collective(topology: str | os.PathLike[str], **options: Any) -> Collective:
    """Predicts a collective's time and bandwidth by size, as in collective("h100", op="all_gather", gpus=64)."""
    return _worker().collective(topology, **options)


def models() -> list[str]:
    """Returns the names of the models that `stepcast list models` prints."""
    return _worker().models()
