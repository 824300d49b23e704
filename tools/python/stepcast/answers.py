"""Result types: dicts whose keys are also attributes, displayed as tables in notebooks."""

from __future__ import annotations

import html
from collections.abc import Iterable, Sequence
from decimal import Decimal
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
            raise AttributeError(f"no {key!r} here; there are {', '.join(self)}") from None

    def __dir__(self) -> list[str]:
        return [*super().__dir__(), *self]


class Plan(Answer):
    """A complete parallelism plan. When passed as an override, it replaces the scenario's entire plan instead of being
    merged into it."""


def _table(rows: Iterable[Sequence[str]], header: Sequence[str] = ()) -> str:
    def row(cells: Sequence[str], tag: str) -> str:
        return "<tr>" + "".join(f"<{tag}>{html.escape(cell)}</{tag}>" for cell in cells) + "</tr>"

    head = f"<thead>{row(header, 'th')}</thead>" if header else ""
    return f"<table>{head}<tbody>{''.join(row(cells, 'td') for cells in rows)}</tbody></table>"


def _text_table(rows: Sequence[Sequence[str]]) -> str:
    widths = [max(map(len, column)) for column in zip(*rows)]
    return "\n".join("  ".join(cell.ljust(width) for cell, width in zip(row, widths)).rstrip() for row in rows)


def _digits(value: float, count: int = 3) -> str:
    """Formats `value` with `count` significant digits and no exponent."""
    return f"{Decimal(f'{value:.{count}g}'):,f}"


def _gib(size: float) -> str:
    return f"{_digits(size / 2**30)} GiB"


def _duration(seconds: float) -> str:
    """Formats a duration as the terminal does, such as "1 h 40 min"."""
    if seconds < 59.95:
        return f"{_digits(seconds)} s"
    if seconds >= 2 * 86400 - 30:
        days = seconds / 86400
        return f"{days:.3g} days" if days < 999.5 else f"{days:,.0f} days"
    count, large, small = (seconds, "min", "s") if seconds < 3599.5 else (seconds / 60, "h", "min")
    whole, rest = divmod(round(count), 60)
    return f"{whole} {large}" + (f" {rest} {small}" if rest else "")


def _count(count: float) -> str:
    """Formats a number as the terminal does, such as "513 k"."""
    for suffix in ("", " k", " M", " B"):
        if count < 999.5:
            return f"{_digits(count)}{suffix}"
        count /= 1000
    return f"{_digits(count)} T"


def _money(usd: float) -> str:
    return f"{_count(usd)} USD" if usd else "no price"


def _mark_plans(value: Any) -> None:
    """Makes each plan inside `value` a Plan. That of a script is a text, and stays one."""
    if isinstance(value, dict) and isinstance(value.get("plan"), dict):
        value["plan"] = Plan(value["plan"])
    for inner in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        _mark_plans(inner)


class _Summary(Answer):
    """A result that is displayed as a table."""

    _HEADER: tuple[str, ...] = ()

    def __init__(self, document: dict[str, Any]) -> None:
        super().__init__(document)
        _mark_plans(self)

    def _rows(self) -> Sequence[Sequence[str]]:
        return [(key, str(value)) for key, value in self.items()]

    def __repr__(self) -> str:
        return _text_table([row for row in (self._HEADER, *self._rows()) if row])

    def _repr_html_(self) -> str:
        return _table(self._rows(), header=self._HEADER)


class Step(_Summary):
    """The result of `stepcast predict`.

    The terminal prints `expected_step_time_s`, `expected_tokens_per_s`, `expected_mfu` and, for a run,
    `run.time_s` and `run.expected_cost_usd`. One step costs `expected_cost_per_step_usd`.

    `step_time_s`, `tokens_per_s` and `model_flops_utilization` are uncorrected: they describe the simulation before
    its correction by measured runs. The last one also counts the attention scores that a causal mask hides.
    """

    def _speed(self) -> str:
        rate = self.get("expected_tokens_per_s") or self.get("expected_samples_per_s")
        parts = [f"{_count(rate)} {self.get('counted_in', 'tokens')}/s"] if rate else []
        if "expected_mfu" in self:
            parts.append(f"MFU {100 * self.mfu:.0f} %")
        return ", ".join(parts)

    @property
    def mfu(self) -> float:
        """The expected model FLOPs utilization as a fraction, counted as `stepcast predict` prints it."""
        return float(self.expected_mfu)

    def _plan(self) -> str:
        return str(self.get("plan_summary") or self.plan)

    def _figures(self) -> list[tuple[str, str]]:
        over = [stage for stage in self.get("stages", ())
                if 0 < stage.get("host_capacity_bytes", 0) < stage.host_memory_bytes]
        has_failed = any(verdict.get("is_of_job") and verdict.get("memory", {}).get("out_of_memory")
                         for verdict in self.get("verdicts", ()))
        fit = "and its run ran out of memory" if has_failed else self.fit
        return [
            ("memory", f"{_gib(self.reserved_memory_bytes)} of {_gib(self.memory_capacity_bytes)}, {fit}"),
            *(("host memory", f"{_gib(one.host_memory_bytes)} of {_gib(one.host_capacity_bytes)}") for one in over[:1]),
            ("speed", self._speed()),
        ]

    def _rows(self) -> list[tuple[str, str]]:
        interval = f"{_digits(self.step_time_p10_s)} to {_digits(self.step_time_p90_s)} s"
        return [
            ("step time", f"{_digits(self.expected_step_time_s)} s (likely {interval})"),
            ("cost per step", _money(self.expected_cost_per_step_usd)),
            *self._run(),
            *self._figures(),
            ("scenario", str(self.scenario)),
            ("plan", self._plan()),
            ("uncorrected",
             f"step_time_s = {_digits(self.step_time_s)}; the figures above are the expected_* attributes"),
            *([("defaults", " ".join(self.assumed.split()))] if self.assumed else []),
            *(("warning", warning) for warning in self.warnings),
        ]

    def _run(self) -> list[tuple[str, str]]:
        unit = self.get("counted_in", "tokens")
        if run := self.get("run"):
            text = f"{_duration(run.time_s)} and {_money(run.expected_cost_usd)}" if run.ends else "never finishes"
            return [("run", text)]
        trillion = self.get("per_trillion_tokens") or self.get("per_trillion_samples")
        # Like the terminal, this prices no tokens whose count is in doubt.
        if not trillion or {"uncertain_batch", "uncertain_tokens"} & {note.code for note in self.coded_notes}:
            return []
        count = 1e12 if unit == "tokens" else 1e9
        time = trillion.time_s * count / 1e12
        cost = self.expected_cost_per_step_usd * time / self.expected_step_time_s
        return [(f"{_count(count)} {unit}", f"{_duration(time)} and {_money(cost)}")]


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

    def _plan(self) -> str:
        return f"engines: {self.engines}; trainer: {self.trainer}"

    def _figures(self) -> list[tuple[str, str]]:
        return [
            ("memory", f"{_gib(self.peak_memory_bytes)} of {_gib(self.memory_capacity_bytes)}, {self.fit}"),
            ("MFU of the update", f"{100 * self.mfu:.1f} %"),
        ]


class Explanation(Answer):
    """The result of `stepcast explain`."""

    def __repr__(self) -> str:
        rows = [("factor", "step if 10 % faster")]
        for factor in self.inputs:
            links = [link for link in self.links if link.part_of == factor.name]
            for indent, row in [("", factor), *(("  ", link) for link in links)]:
                rows.append((indent + row.label, f"{round(100 * row.change_if_faster, 1) + 0:+.1f} %"))
        bound = next(row.label for row in self.inputs + self.links if row.name == self.bottleneck)
        text = f"step time {_digits(self.expected_step_time_s, 4)} s, bound by {bound}\n{_text_table(rows)}"
        return f"{_advice_text(self.advice)}\n\n{text}" if "advice" in self else text


def _advice_text(advice: Any) -> str:
    def label(edit: Any) -> str:
        return str(edit.change) + (f" ({edit.file}:{edit.line})" if "line" in edit else "")

    rows = [("change", "step", "numerics")]
    rows += [(label(edit), f"{'' if edit.is_firm else '~'}{_digits(edit.expected_step_time_s)} s", edit.numerics)
             for edit in advice.edits]
    rows += [(label(edit), "not predicted", edit.numerics) for edit in advice.unpriced]
    return str(advice.summary) + (f"\n{_text_table(rows)}" if rows[1:] else "")


def _step_time(row: Answer) -> str:
    time = row.get("expected_step_time_s")
    return str(row.get("refused", "")) if time is None else f"{_digits(time, 4)} s"


def _plan_text(plan: dict[str, Any] | str) -> str:
    if isinstance(plan, str):
        return plan
    return ", ".join(f"{key} {str(value).lower() if isinstance(value, bool) else value}" for key, value in plan.items())


class Plans(_Summary):
    """The result of `stepcast search`: ranked plans, best first."""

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

        plans = [plan for plan in self["plans"] if "plan" in plan]
        fields: list[Any] = [row.plan if isinstance(row.plan, Plan) else {} for row in plans]
        return pandas.DataFrame([{**row, **own, "plan": _plan_text(row.plan)} for row, own in zip(plans, fields)])

    _HEADER: tuple[str, ...] = ("step time", "cost per step", "vs. best", "tied with best", "GPUs", "plan")

    def _rows(self) -> list[tuple[str, ...]]:
        return [
            (
                _step_time(plan),
                _money(plan.expected_cost_per_step_usd) if "expected_cost_per_step_usd" in plan else "",
                f"{100 * plan['relative_to_best']:+.1f} %",
                "yes" if plan.get("tied") else "",
                str(plan["num_gpus"]),
                _plan_text(plan["plan"]),
            )
            for plan in self["plans"]
        ]

    def __repr__(self) -> str:
        rows, shown = self._rows(), 10
        more = f"\n{len(rows) - shown} more in .plans" if len(rows) > shown else ""
        return _text_table([self._HEADER, *rows[:shown]]) + more + f"\n{self.assumed}".rstrip()


class Offers(Plans):
    """The result of a search that compares clusters: `summary`, `recommendation`, and each offer's plan in `plans`."""

    @property
    def best(self) -> Answer:
        """The recommended offer, or the first offer if there is no recommendation."""
        return self.get("recommendation") or super().best

    _HEADER = ("offer", "GPUs", "time", "cost", "plan")

    def _rows(self) -> list[tuple[str, ...]]:
        return [
            (
                row.offer,
                str(row.num_gpus),
                _duration(row.run_time_s) if "run_time_s" in row else "",
                _money(row.money_usd) if "money_usd" in row else "",
                row.get("refused") or _plan_text(row.plan),
            )
            for row in self["plans"]
        ]

    def __repr__(self) -> str:
        return f"{self.get('summary', '')}\n{super().__repr__()}".lstrip()

    def _repr_html_(self) -> str:
        return f"<p>{html.escape(self.get('summary', ''))}</p>{super()._repr_html_()}"


class Networks(_Summary):
    """The result of a search that compares or designs networks, which are in `networks.candidates`."""

    _HEADER = ("network", "step time", "price", "")

    @property
    def best(self) -> Answer:
        """The recommended network."""
        found: Answer = self.networks.candidates[self.networks.chosen]
        return found

    def _rows(self) -> list[tuple[str, ...]]:
        return [(row.label, _step_time(row),
                 _money(row.network_price_usd) if row.get("network_price_usd") else "",
                 "chosen" if row is self.best else "") for row in self.networks.candidates]


class Tuning(_Summary):
    """The result of a search that varies the arguments of a captured script: one of `predictions` for each value."""

    _HEADER = ("values", "step time", "")

    @property
    def best(self) -> Answer:
        """The recommended prediction."""
        found: Answer = self.predictions[self.chosen]
        return found

    def _rows(self) -> list[tuple[str, ...]]:
        return [(_plan_text(row["values"]), _step_time(row), "chosen" if row is self.best else "")
                for row in self.predictions]


class Study(_Summary):
    """The result of a search with a study: one of `answers` for each question."""

    _HEADER = ("question", "step time")

    def _rows(self) -> list[tuple[str, ...]]:
        return [(row.question, _step_time(row.answer) if row.answer else "not computed") for row in self.answers]


class Collective(_Summary):
    """The result of `stepcast collective`: one of `results` for each message size."""

    _HEADER = ("bytes", "time (us)", "busbw (GB/s)", "algorithm")

    def _rows(self) -> list[tuple[str, ...]]:
        return [(f"{row.size_bytes:,}", f"{row.time_us:,.1f}", f"{row.busbw_gb_s:.2f}", row.get("algorithm", ""))
                for row in self.results]


_KINDS: dict[str, type[Answer]] = {
    "stepcast.result/1": Step, "stepcast.rl/1": RlStep, "stepcast.explanation/1": Explanation,
    "stepcast.search/1": Plans, "stepcast.offers/1": Offers, "stepcast.networks/1": Networks,
    "stepcast.tuning/1": Tuning, "stepcast.study/1": Study,
}


def result_of(document: Answer) -> Answer:
    """Returns a JSON document of the program as the result type of its schema. Any other lists its keys."""
    return _KINDS.get(document.schema, _Summary)(document)
