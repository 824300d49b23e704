"""Result types: dicts whose keys are also attributes, displayed as tables in notebooks."""

from __future__ import annotations

import html
from collections.abc import Iterable, Sequence
from typing import Any


class Answer(dict[str, Any]):
    """A JSON object. answer.step_time_s is answer["step_time_s"]."""

    def __getattr__(self, key: str) -> Any:
        try:
            return self[key]
        except KeyError:
            raise AttributeError(f"no {key!r} here; there are {', '.join(self)}") from None


class Plan(Answer):
    """A complete plan. As an override, it replaces the scenario's plan instead of being merged with it."""


def _table(rows: Iterable[Sequence[str]], header: Sequence[str] = ()) -> str:
    def row(cells: Sequence[str], tag: str) -> str:
        return "<tr>" + "".join(f"<{tag}>{html.escape(cell)}</{tag}>" for cell in cells) + "</tr>"

    head = f"<thead>{row(header, 'th')}</thead>" if header else ""
    return f"<table>{head}<tbody>{''.join(row(cells, 'td') for cells in rows)}</tbody></table>"


def _gib(size: float) -> str:
    return f"{size / 2**30:.3g} GiB"


class Step(Answer):
    """The result of `stepcast predict`."""

    def _speed(self) -> tuple[str, str]:
        if "tokens_per_s" in self:
            return "tokens/s", f"{self.tokens_per_s:,.0f}"
        return f"{self.counted_in}/s", f"{self.samples_per_s:,.0f}"

    def _repr_html_(self) -> str:
        interval = f"{self.step_time_low_s:.3g} to {self.step_time_high_s:.3g} s"
        return _table(
            [
                ("scenario", str(self.scenario)),
                ("plan", str(self.plan)),
                ("step time", f"{self.step_time_s:.4g} s (90 %: {interval}, {self.grade})"),
                ("memory", f"{_gib(self.reserved_memory_bytes)} of {_gib(self.memory_capacity_bytes)}, {self.fit}"),
                self._speed(),
            ]
        )


def _plan_text(plan: dict[str, Any]) -> str:
    return ", ".join(f"{key} {str(value).lower() if isinstance(value, bool) else value}" for key, value in plan.items())


class Plans(Answer):
    """The result of `stepcast search`: ranked plans, best first."""

    def __init__(self, document: dict[str, Any]) -> None:
        super().__init__(document)
        for found in self["plans"]:
            found["plan"] = Plan(found["plan"])

    @property
    def best(self) -> Answer:
        """The best plan. Its `plan` can be used in a scenario unchanged."""
        found: Answer = self["plans"][0]
        return found

    @property
    def tied(self) -> list[Answer]:
        """The best plan and those tied with it within the prediction's uncertainty."""
        return [plan for plan in self["plans"] if plan.get("tied")]

    def to_pandas(self) -> Any:
        """Returns a DataFrame with one row per plan and one column per field. Needs pandas."""
        import pandas

        return pandas.DataFrame([{**plan, **plan["plan"], "plan": _plan_text(plan["plan"])} for plan in self["plans"]])

    def _repr_html_(self) -> str:
        rows = [
            (
                f"{plan['step_time_s']:.4g} s",
                f"+{100 * plan['relative_to_best']:.1f} %",
                "yes" if plan.get("tied") else "",
                str(plan["num_gpus"]),
                _plan_text(plan["plan"]),
            )
            for plan in self["plans"]
        ]
        return _table(rows, header=("step time", "vs. best", "tied with best", "GPUs", "plan"))
