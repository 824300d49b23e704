"""Tests the codes of errors and warnings as the Python module delivers them. STEPCAST_BINARY is the program."""
import os
import pathlib
import sys
import unittest
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tools" / "python"))
os.environ["STEPCAST_PROGRAM"] = os.environ["STEPCAST_BINARY"]

import stepcast  # noqa: E402

SCENARIO = "gpt-22b-8xa100-full"


class Codes(unittest.TestCase):
    def problems(self, scenario: Any = SCENARIO, **changes: Any) -> dict[str, Any]:
        with self.assertRaises(stepcast.StepcastError) as raised:
            stepcast.predict(scenario, **changes)
        self.assertEqual("\n".join(problem.text for problem in raised.exception.problems), str(raised.exception))
        return {problem.code: problem for problem in raised.exception.problems}

    def test_errors_of_fields_name_their_path(self) -> None:
        found = self.problems(plan={"micro_batch_size": 0, "tpp": 2}, training={"seq_len": None})
        self.assertEqual({code: problem.path for code, problem in found.items()},
                         {"bad_value": "plan.micro_batch_size", "unknown_key": "plan.tpp",
                          "missing": "training.seq_len"})
        self.assertEqual(found["bad_value"].fields, {"value": "0"})

    def test_any_other_error_has_the_code_of_its_exit_code(self) -> None:
        self.assertEqual(set(self.problems("live-tiny-dp2", training={"global_batch_size": 7})),
                         {"infeasible", "nearest_plan"})

    def test_a_keyword_is_an_unknown_key_only_if_it_is_no_flag(self) -> None:
        self.assertEqual(self.problems(colour=1)["unknown_key"].path, "colour")
        self.assertNotIn("unknown_key", self.problems(mtbf="soon"))
        with stepcast.Worker() as worker, self.assertRaises(stepcast.StepcastError) as raised:
            worker.ask(["predict", SCENARIO, "--colour=1"])
        self.assertEqual([problem.code for problem in raised.exception.problems], ["unknown_option"])

    def test_a_conflict_names_both_fields(self) -> None:
        found = self.problems(plan={"recompute": "by_operator"}, training={"adapters": {"rank": 8}})["incompatible"]
        self.assertEqual((found.path, found.related), ("plan.recompute", ["training.adapters"]))

    def test_the_settings_of_a_remedy_make_the_plan_fit(self) -> None:
        too_large = ["plan.recompute=none"]
        found = self.problems(set=too_large)["out_of_memory"]
        self.assertGreater(int(found.fields.needed_bytes), int(found.fields.capacity_bytes))
        self.assertTrue(found.remedies)
        for remedy in found.remedies:
            step = stepcast.predict(SCENARIO, set=too_large + remedy.settings)
            self.assertLess(step.stages[0].peak_memory_bytes, int(found.fields.capacity_bytes))

    def test_warnings_and_assumptions_have_codes(self) -> None:
        with self.assertWarns(stepcast.StepcastWarning) as caught:
            step = stepcast.predict(model="gpt2-small", topology="h100", gpus=24, tp=3, seq_len=768,
                                    set=["placement.gpus_per_node=8"])
        self.assertIn("groups_straddle_nodes", [getattr(warning.message, "code", "") for warning in caught.warnings])
        self.assertIn("default_values", [note.code for note in step.assumed_notes])


if __name__ == "__main__":
    unittest.main()
