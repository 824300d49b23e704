"""Tests that every option that stepcast can choose states its grounds in tests/validation/frameworks/options.csv.

tests/oracles/README.md describes the columns. STEPCAST_UPDATE_GOLDEN=1 rewrites the manual's table.
"""
import csv
import functools
import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest
from typing import Any

from trainer_table_test import write_torchtitan_file

Json = dict[str, Any]
BINARY = pathlib.Path(os.environ["STEPCAST_BINARY"]).resolve()
ROOT = pathlib.Path(__file__).resolve().parents[2]
ROWS = list(csv.DictReader((ROOT / "tests/validation/frameworks/options.csv").read_text().splitlines()))
PAGE = ROOT / "tools/manual/choosing-a-plan.md"
STACKS = {"Megatron-Core": "megatron-core", "torchtitan": "torchtitan", "DeepSpeed": "deepspeed",
          "Trainer": "transformers"}
# A degree above 1 selects these values, unless the plan has others.
IMPLIED = {"plan.dp": ("plan.zero_stage", 0), "plan.pp": ("plan.schedule", "one_f_one_b"),
           "plan.cp": ("plan.cp_exchange", "all_gather"), "plan.ep": ("plan.dispatcher", "all_to_all")}
# These fields follow from the cluster, or only assign layers to stages, as pipeline_layout does.
NOT_OPTIONS = {"plan.dp", "plan.first_stage_layers", "plan.last_stage_layers",
               "plan.embedding_as_layer", "plan.loss_as_layer", "plan.stage_balance"}
SYNONYMS = {"selective": "core_attn", "to_fit": "first", "block": "first"}
# Translates a stack's memory_options. One that is missing here fails the test.
REMEDIES = {"zero": "plan.zero_stage=1", "fsdp": "plan.zero_stage=3", "tensor_parallel": "plan.tp",
            "pipeline_parallel": "plan.pp", "context_parallel": "plan.cp", "fused_loss": "training.loss=fused",
            "chunked_loss": "training.loss=chunked", "bf16_moments": "training.moment_dtype=bf16",
            "pure_bf16": "training.master_weights=false", "recompute_modules": "plan.recompute=layernorm",
            "recompute_by_operator": "plan.recompute=by_operator", "optimizer_offload": "plan.offload",
            "activation_offload": "plan.offload_activations=true"}


def stepcast(*words: object, folder: pathlib.Path = ROOT) -> str:
    done = subprocess.run([BINARY, *map(str, words)], capture_output=True, text=True, cwd=folder)
    if done.returncode != 0:
        raise AssertionError(done.stderr)
    return done.stdout


def flattened(value: Json, prefix: str = "") -> Json:
    fields = {}
    for key, member in value.items():
        fields.update(flattened(member, f"{prefix}{key}.") if isinstance(member, dict) else {prefix + key: member})
    return fields


def options_of(scenario: Json) -> set[str]:
    """Returns a scenario's settings as FIELD=VALUE, with one for each recomputed module, and without layer counts."""
    fields = flattened(scenario)
    fields = dict(implied for degree, implied in IMPLIED.items() if fields.get(degree, 1) > 1) | fields
    modes = fields.pop("plan.recompute", "none").split()[0].split("+")
    options = {f"plan.recompute={SYNONYMS.get(mode, mode)}" for mode in modes if mode != "none"}
    return options | {f"{field}={str(value).lower()}" for field, value in fields.items()
                      if field not in NOT_OPTIONS and not (field in (*IMPLIED, "plan.tp") and value == 1)}


def field_of(option: str) -> str:
    return option.partition("=")[0]


def has_option(options: set[str], wanted: str) -> bool:
    """Returns whether `wanted` is among `options`. A field without a value stands for all its values."""
    return any(wanted in (option, field_of(option)) or option == field_of(wanted) for option in options)


def without_row(options: set[str], *frameworks: str) -> list[str]:
    listed = {row["option"] for row in ROWS if row["framework"] in frameworks}
    return sorted(option for option in options - NOT_OPTIONS if not has_option(listed, option))


@functools.cache
def recorded_scenario(reference: str) -> Json:
    """Returns the scenario of the case "FILE: NAME". A case with a framework's own settings is imported."""
    file, name = reference.split(": ")
    path = ROOT / "tests" / file
    table = json.loads(path.read_text())
    case = {case["name"]: case for case in table["cases"]}[name]
    if "scenario" in case:
        return case["scenario"]
    if "host_blocks" in case:
        return {"plan": case}
    with tempfile.TemporaryDirectory() as scratch:
        output = pathlib.Path(scratch) / "scenario.json"
        if "file" in case:
            source = [case.get("format", "auto"), case["file"], *case["arguments"]]
        else:
            source = [*write_torchtitan_file(output.parent, case, table["models"][case["model"]]),
                      "--topology", "dgx-h200", "--gpus", case["gpus"]]
        stepcast("import", *source, "-o", output, folder=path.parent)
        return json.loads(output.read_text())


def declared(file: str, pattern: str) -> list[Any]:
    """Returns the matches of `pattern` in a file below sim/, and fails if the declarations have moved."""
    found = re.findall(pattern, (ROOT / "sim" / file).read_text(), re.S)
    if not found:
        raise AssertionError(f"sim/{file} has nothing like {pattern}")
    return found


def declared_options() -> set[str]:
    """Returns what the field table, the search's axes, the economies and the remedies declare as a choice."""
    search = "apps/choose/search/"
    rows = declared("plan/fields/plan_fields.cpp", r'\n    \w+<[^>]*>\(\s*"(\w+)"(.*?)(?=\n    \w|\n};)')
    plan = [key for key, rest in rows if ".searched(" in rest]
    plan += re.findall(r"\w+", declared(search + "search_axes.cpp", r"kRefinedFields\[\] = (.*?);")[0])
    for field, enum in (("recompute", "Recompute"), ("dispatcher", "Dispatcher"), ("tp_overlap", "TensorOverlap")):
        for name in set(declared(search + "plan_families.cpp", enum + r"::k(\w+)")) - {"None", "Modules"}:
            value = re.sub(r"\B(?=[A-Z])", "_", name).lower()
            plan.append(f"{field}={SYNONYMS.get(value, value)}")
    traits = declared("predict/repair/memory_savings.cpp", r"(?:set\(|& \w+ = )\w+\.traits\.(\w+)")
    return {*("plan." + option for option in plan), *("stack.traits." + trait for trait in traits),
            *declared(search + "economies.cpp", r'\{"(training\.[\w.]+)",'),
            *declared(search + "training_changes.cpp", r'"(training\.\w+=\w+)"')}


def memory_options(stack: str) -> list[str]:
    file = json.loads((ROOT / "scenarios/stacks" / f"{stack}.json").read_text())
    return file["software"].get("memory_options") or memory_options(file["like"])


def searched_options(stack: str, model: str) -> set[str]:
    result = stepcast("search", "--model", model, "--set", "model.num_layers=4", "--stack", stack, "--topology", "h200",
                      "--gpus", 16, "--seq-len", 4096, "--global-batch-size", 16, "--within", 100, "--effort", 0.1,
                      "--variants", "--top", 200, "--json")
    return {option for row in json.loads(result)["plans"] for option in options_of({"plan": row["plan"]})}


def cell(rows: list[dict[str, str]]) -> str:
    """Lists the rows' fields, each with its values."""
    values: dict[str, list[str]] = {}
    for row in rows:
        field, _, value = row["option"].rpartition(".")[2].partition("=")
        marks = ("†" if row["run_with"] else "") + ("‡" if row["difference"] else "")
        values.setdefault(field, []).append(("" if value in ("", "true") else " " + value) + marks)
    return "; ".join(f"`{field}`{','.join(texts)}" for field, texts in values.items()) or "none"


def manual_table() -> str:
    lines = ["| framework | recorded | read in the source | assumed |", "|---|---|---|---|"]
    for framework in STACKS:
        cells = [cell([row for row in ROWS if (row["framework"], row["grounds"]) == (framework, grounds)])
                 for grounds in ("recorded", "source", "assumed")]
        lines.append(f"| {framework} | {' | '.join(cells)} |")
    return "\n".join(lines) + "\n"


class OptionGrounds(unittest.TestCase):
    def test_each_option_has_one_row_with_a_reference_of_its_kind(self) -> None:
        forms = {"recorded": r"\S+\.json: .+", "source": r"[\w -]+: [\w.]+(, [\w.]+)*", "assumed": ""}
        self.assertEqual(len({(row["framework"], row["option"]) for row in ROWS}), len(ROWS))
        for row in ROWS:
            self.assertIn(row["framework"], STACKS)
            self.assertRegex(row["reference"], f"^{forms[row['grounds']]}$", row["option"])

    def test_recorded_cases_set_their_option(self) -> None:
        for row in ROWS:
            if row["grounds"] == "recorded":
                with self.subTest(row["reference"]):
                    options = options_of(recorded_scenario(row["reference"]))
                    self.assertTrue(has_option(options, row["option"]), row["option"])

    def test_pairs_of_runs_differ_only_in_their_option(self) -> None:
        for row in ROWS:
            if row["run_without"] or row["run_with"]:
                with self.subTest(row["run_with"]):
                    self.check_pair(row["option"], row["run_without"], row["run_with"])

    def check_pair(self, option: str, *names: str) -> None:
        runs = [json.loads((ROOT / "tests/validation/runs" / f"{name}.json").read_text()) for name in names]
        for run in runs:
            self.assertIn("step_time", run.pop("published"))
        first, second = map(flattened, runs)
        # Data parallelism takes the remaining GPUs, and interleaving needs virtual stages.
        follows = {"plan.dp", "plan.virtual_stages"} if option == "plan.schedule=interleaved" else {"plan.dp"}
        self.assertEqual({key for key in first | second if first.get(key) != second.get(key)} - follows,
                         {field_of(option)})
        added = [new for new in options_of(runs[1]) - options_of(runs[0]) if field_of(new) == field_of(option)]
        self.assertEqual([has_option({new}, option) for new in added], [True])

    def test_the_search_distrusts_the_options_without_a_pair(self) -> None:
        # These belong to a usual plan, or only cost time to save memory.
        usual = (r"micro_batch_size|zero_stage=[01]|overlap_.*|sequence_parallel=true|schedule=one_f_one_b|recompute=.*"
                 r"|defer_grad_sync")
        of_fsdp = "|zero_stage=3|cp_exchange=.*"
        for framework, name, more in (("Megatron-Core", "Megatron", ""), ("torchtitan", "Torchtitan", of_fsdp),
                                      ("Trainer", "Trainer", of_fsdp + "|reshard_root=false")):
            text, = declared("apps/choose/search/caution.cpp", f"kUnmeasuredIn{name} =(.*?);")
            listed = {"plan." + option for option in re.findall(r"[\w=]+", text)}
            for row in ROWS:
                if row["framework"] == framework and re.fullmatch(rf"plan\.(?!({usual}{more})$).*", row["option"]):
                    self.assertEqual(has_option(listed, row["option"]), not row["run_with"], row)

    def test_declared_options_have_rows(self) -> None:
        self.assertEqual(without_row(declared_options(), *STACKS), [])

    def test_schedules_of_each_framework_have_rows(self) -> None:
        schedules = declared("plan/schedules/schedules.cpp", r'\{\.name = "(\w+)"(.*?)(?=\{\.name|\Z)')
        for framework, key in (("Megatron-Core", ".megatron ="), ("torchtitan", ".torchtitan =")):
            options = {f"plan.schedule={name}" for name, rest in schedules if key in rest}
            self.assertTrue(options)
            self.assertEqual(without_row(options, framework), [], framework)

    def test_memory_remedies_of_each_stack_have_rows(self) -> None:
        for framework, stack in STACKS.items():
            # The Trainer has ZeRO-1 only through DeepSpeed.
            options = {REMEDIES[name] for name in memory_options(stack) if (framework, name) != ("Trainer", "zero")}
            self.assertEqual(without_row(options, framework), [], framework)

    def test_options_in_the_results_of_searches_have_rows(self) -> None:
        for framework, stack in STACKS.items():
            with self.subTest(framework):
                options = searched_options(stack, "llama3-8b") | searched_options(stack, "qwen3-30b-a3b")
                self.assertTrue(options)
                self.assertEqual(without_row(options, framework), [])

    def test_the_table_of_the_manual_is_current(self) -> None:
        marker = "<!-- generated: option_grounds -->\n"
        before, rest = PAGE.read_text().split(marker)
        text = before + marker + manual_table() + rest[rest.index("<!-- end -->\n"):]
        if os.environ.get("STEPCAST_UPDATE_GOLDEN"):
            PAGE.write_text(text)
        self.assertEqual(PAGE.read_text(), text, f"STEPCAST_UPDATE_GOLDEN=1 updates {PAGE.name}")


if __name__ == "__main__":
    unittest.main()
