"""Result types: dicts whose keys are also attributes, and which display the text of the terminal."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from typing import Any


class Answer(dict[str, Any]):
    """A JSON object. answer.fit is answer["fit"]."""

    assumed = ""  # a description of the default values that stepcast assumed for inputs that the query omitted
    # The assumed defaults in structured form, each with a `code`, `fields` and `option`.
    assumed_notes: Sequence[Answer] = ()

    def __getattr__(self, key: str) -> Any:
        try:
            return self[key]
        except KeyError:
            if key in self.get("simulated", ()):
                raise AttributeError(f"{key!r} is uncorrected, and is in .simulated; the keys that begin with "
                                     "'expected_' have the printed figures") from None
            raise AttributeError(f"no {key!r} here; there are {', '.join(self)}") from None

    def __dir__(self) -> list[str]:
        return [*super().__dir__(), *self]


class Plan(Answer):
    """A complete parallelism plan. When passed as an override, it replaces the scenario's entire plan instead of being
    merged into it."""


def _mark_plans(value: Any) -> None:
    """Makes each plan inside `value` a Plan."""
    if isinstance(value, dict) and isinstance(value.get("plan"), dict):
        value["plan"] = Plan(value["plan"])
    for inner in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        _mark_plans(inner)


def _values_of(row: Answer) -> dict[str, Any]:
    """Returns the varied fields of a row, with numbers and truth values in place of their text."""
    return {field: json.loads(text) if re.fullmatch(r"-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?|true|false", text) else text
            for field, text in row.get("values", {}).items()}


def _flat_row(row: Answer) -> dict[str, Any]:
    """Returns a row of a DataFrame. A varied model keeps the user's name for it, which a refused row has too."""
    values = _values_of(row)
    figures = {key: value for key, value in row.items() if key != "values" and not (key == "model" and key in values)}
    return {**values, **figures, **row.get("plan", {}), "plan": row.get("plan_text")}


class Result(Answer):
    """The answer of a command. It is displayed as the program prints it."""

    def __init__(self, document: dict[str, Any], text: str = "", html: str = "") -> None:
        super().__init__(document)
        _mark_plans(self)
        self._text, self._html = text.rstrip(), html

    def __repr__(self) -> str:
        return self._text

    def _repr_html_(self) -> str:
        return self._html

    def _rows(self) -> Sequence[Answer]:
        return [self]

    def to_pandas(self) -> Any:
        """Returns a DataFrame with the rows of a search, sweep or collective, or else with one row. Each field of a
        plan and each varied field is a column, and `plan` is the plan's text. Needs pandas."""
        import pandas

        return pandas.json_normalize([_flat_row(row) for row in self._rows()])


class Step(Result):
    """The result of `stepcast predict`.

    The terminal prints `expected_step_time_s`, `expected_tokens_per_s`, `expected_mfu` and, for a run,
    `run.time_s` and `run.expected_cost_usd`. One step costs `expected_cost_per_step_usd`. `simulated` has the figures
    before their correction by measured runs.
    """

    @property
    def mfu(self) -> float:
        """The expected model FLOPs utilization as a fraction, counted as `stepcast predict` prints it."""
        return float(self.expected_mfu)


class RlStep(Step):
    """The result of `stepcast predict` or `stepcast search` for an RL job."""

    @property
    def mfu(self) -> float:
        """The model FLOPs utilization of the policy update, as a fraction."""
        return float(self.update_mfu)

    @property
    def best(self) -> RlStep:
        """The step itself, which has the best `settings` of a search."""
        return self


class Explanation(Result):
    """The result of `stepcast explain`."""


class Plans(Result):
    """The result of `stepcast search`: ranked plans, best first."""

    def _rows(self) -> Sequence[Answer]:
        return list(self.plans)

    @property
    def best(self) -> Answer:
        """The best plan. Its `plan` can be used in a scenario unchanged."""
        return self._rows()[0]

    @property
    def tied(self) -> list[Answer]:
        """The best plan and those tied with it within the prediction's uncertainty."""
        return [plan for plan in self._rows() if plan.get("tied")]


class Offers(Plans):
    """The result of a search that compares clusters: `summary`, `recommendation`, and each offer's plan in `plans`."""

    @property
    def best(self) -> Answer:
        """The recommended offer, or the first offer if there is no recommendation."""
        return self.get("recommendation") or super().best


class Networks(Result):
    """The result of a search that compares or designs networks, which are in `networks.candidates`."""

    def _rows(self) -> Sequence[Answer]:
        return list(self.networks.candidates)

    @property
    def best(self) -> Answer:
        """The recommended network."""
        found: Answer = self._rows()[self.networks.chosen]
        return found


class Tuning(Result):
    """The result of tune(), or of a search that varies more than the network: one of `predictions` for each
    combination of values."""

    def _rows(self) -> Sequence[Answer]:
        if not self.chooses_network:
            return list(self.predictions)
        return [Answer({**row, **network}) for row, network in zip(self.predictions, self.networks.candidates)]

    @property
    def best(self) -> Answer | None:
        """The recommended row, or None if the rows are different jobs."""
        chosen = (self.networks if self.chooses_network else self).get("chosen")
        return None if chosen is None else self._rows()[chosen]


class Study(Result):
    """The result of a search with a study: one of `answers` for each combination of values."""

    def _rows(self) -> Sequence[Answer]:
        return [Answer({**{key: value for key, value in row.items() if key != "answer"}, **(row.answer or {})})
                for row in self.answers]


class Collective(Result):
    """The result of `stepcast collective`: one of `results` for each message size."""

    def _rows(self) -> Sequence[Answer]:
        return list(self.results)


_KINDS: dict[str, type[Result]] = {
    "result": Step, "rl": RlStep, "explanation": Explanation, "search": Plans, "offers": Offers, "networks": Networks,
    "tuning": Tuning, "study": Study, "collective": Collective,
}


def result_of(document: Answer, text: str, html: str) -> Result:
    """Returns a JSON document of the program as the result type of its schema, such as "stepcast.search/2"."""
    return _KINDS.get(document.schema.removeprefix("stepcast.").split("/")[0], Result)(document, text, html)
