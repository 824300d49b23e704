"""tune, search --vary and studies are one sweep, on the command line and in Python."""

from __future__ import annotations

import csv
import importlib.util
import json
import os
import pathlib
import shlex
import shutil
import subprocess
import sys
import tempfile
import unittest
import warnings
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAM = os.environ["STEPCAST_BINARY"]
sys.path.insert(0, str(ROOT / "tools/python"))
import stepcast  # noqa: E402

JOB = {"model": "smollm2-135m", "topology": "dgx-h100", "num_gpus": 2, "stack": "megatron-core", "plan": {},
       "training": {"global_batch_size": 8, "seq_len": 512}}
# This stack was never fitted on an MI300X.
UNFITTED = {**JOB, "topology": "mi300x-8x400", "stack": "torchtitan", "plan": {"zero_stage": 3}}
QUICK = "--fix tp,pp,cp --effort 0.02"


class Sweeps(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)
        for name, job in ("a", JOB), ("b", {**JOB, "model": "gpt2"}), ("unfitted", UNFITTED):
            (self.folder / f"{name}.json").write_text(json.dumps(job))

    def text(self, command: str, code: int = 0) -> str:
        done = subprocess.run([PROGRAM, *shlex.split(command)], cwd=self.folder, capture_output=True, text=True)
        self.assertEqual(done.returncode, code, f"{command}\n{done.stderr}")
        return done.stderr if code else done.stdout

    def json(self, command: str) -> Any:
        return json.loads(self.text(command + " --json"))

    def csv(self, command: str) -> list[dict[str, str]]:
        return list(csv.DictReader(self.text(command + " --csv -").splitlines()))

    def entrances(self, scenario: str, vary: dict[str, list[Any]], pair: tuple[str, ...] = ()) -> list[str]:
        """Returns the commands of one sweep: tune, search --vary and a study."""
        study = {**({"scenario": scenario} if scenario else {}), "vary": vary, "pair": pair}
        (self.folder / "study.json").write_text(json.dumps(study))
        flags = " ".join(f"--vary {field}={','.join(map(str, values))}" for field, values in vary.items())
        flags += f" --pair {','.join(pair)}" if pair else ""
        return [f"tune {scenario} {flags}", f"search {scenario} {flags} {QUICK}", f"search study.json {QUICK}"]

    def test_paired_values_go_together(self) -> None:
        vary = {"num_gpus": [2, 4], "training.global_batch_size": [8, 16]}
        for command in self.entrances("a.json", vary, tuple(vary)):
            self.assertEqual([(row["num_gpus"], row["global_batch_size"]) for row in self.csv(command)],
                             [("2", "8"), ("4", "16")], command)
        vary["num_gpus"].append(8)
        for command, code in zip(self.entrances("a.json", vary, tuple(vary)), (2, 2, 3)):
            self.assertIn("num_gpus has 3 values, but training.global_batch_size has 2",
                          " ".join(self.text(command, code).split()))

    def test_objects_in_a_study_pair_their_keys_and_keep_the_other_fields(self) -> None:
        def study(**vary: Any) -> str:
            (self.folder / "study.json").write_text(json.dumps({"scenario": "a.json", "vary": vary}))
            return f"search study.json {QUICK}"

        batches = [{"global_batch_size": 8, "precision": "bf16"}, {"precision": "fp16", "global_batch_size": 16}]
        self.assertEqual([(row["global_batch_size"], row["training.precision"], row["seq_len"])
                          for row in self.csv(study(training=batches))], [("8", "bf16", "512"), ("16", "fp16", "512")])
        self.assertIn("the same keys", " ".join(self.text(study(training=[*batches, {"seq_len": 8}]), 3).split()))
        twice = study(training=batches, plan=[{"tp": 1, "pp": 2}, {"tp": 1, "pp": 1}])
        self.assertIn("only one group", " ".join(self.text(twice, 3).split()))

    def test_defaults_follow_a_varied_plan_field(self) -> None:
        job = "--model smollm2-135m --topology h100 --gpus 2 --seq-len 512"
        for flags, stages in ("--lora", (0, 3)), ("--samples 1000", (1, 2)), ("--mbs 2", (0, 2)):
            rows = self.json(f"tune {job} {flags} --vary plan.zero_stage={stages[0]},{stages[1]}")["predictions"]
            for stage, row in zip(stages, rows):
                alone = self.json(f"predict {job} {flags} --set plan.zero_stage={stage}")
                for key in "plan", "expected_step_time_s", "reserved_memory_bytes":
                    self.assertEqual(row.get(key), alone[key], (flags, stage, key))

    def test_each_varied_model_has_its_own_defaults(self) -> None:
        job = "--topology h100 --gpus 2 --mbs 1"
        rows = self.json(f"tune {job} --vary model=smollm2-135m,gpt2-small")["predictions"]
        self.assertEqual([row["seq_len"] for row in rows], [4096, 1024])  # GPT-2 has 1,024 positions.
        self.assertEqual(rows[1]["expected_step_time_s"],
                         self.json(f"predict {job} --model gpt2-small")["expected_step_time_s"])

    def test_a_given_value_inside_a_varied_field_remains(self) -> None:
        job = "a.json --set training.precision=fp8"
        objects = [json.dumps({"seq_len": 512, "global_batch_size": size}) for size in (8, 16)]
        answer = self.json(f"tune {job} --vary 'training={','.join(objects)}'")
        self.assertFalse(answer["has_different_jobs"])
        self.assertEqual(answer["predictions"][0]["expected_step_time_s"],
                         self.json(f"predict {job}")["expected_step_time_s"])
        for flag in "--network tcp", "--set topology.node.nic_bandwidth=1Gb/s":
            error = self.text(f"tune a.json --gpus 16 --gbs 16 {flag} --vary topology=h100,h200", 2)
            self.assertIn("would ignore it", " ".join(error.split()))

    def test_a_varied_field_is_not_assumed_and_the_batch_suits_the_most_gpus(self) -> None:
        job = "--model smollm2-135m --topology h100 --vary gpus=2,16 --vary seq-len=512"
        for command in f"tune {job} --mbs 4", f"search {job} {QUICK}":
            done = subprocess.run([PROGRAM, *command.split(), "--json"], capture_output=True, text=True, check=True)
            self.assertIn("assuming --stack megatron-core --global-batch-size 64\n", done.stderr)
            self.assertEqual([row["num_gpus"] for row in json.loads(done.stdout)["predictions"]], [2, 16])

    def test_no_row_is_refused_for_a_default(self) -> None:
        for flags in ("--topology h100 --vary gpus=8,12", "--topology h100 --vary gpus=12,16,20",
                      "--gpus 8 --vary topology=h100,v100", "--topology h100 --vary mbs=1,3,8",
                      "--topology h100 --vary dp=2,8", "--topology h100 --vary gbs=8,24,40",
                      "--topology h100 --vary pp=1,8 --vary cp=1,8 --pair pp,cp --gpus 64",
                      "--topology h100 --vary stack=megatron-core,torchtitan,transformers"):
            rows = self.json(f"tune --model gpt2-small {flags}")["predictions"]
            self.assertEqual([row.get("refused") for row in rows], [None] * len(rows), flags)

    def test_a_row_is_the_job_that_predict_assumes_and_names_its_other_defaults(self) -> None:
        job = "--model gpt2-small --gpus 8"
        rows = self.json(f"tune {job} --vary topology=h100,v100")["predictions"]
        for row, topology in zip(rows, ("h100", "v100")):
            alone = self.json(f"predict {job} --topology {topology}")
            self.assertEqual(row["expected_step_time_s"], alone["expected_step_time_s"], topology)
        self.assertIn("Row 2: assuming --precision fp16.", self.text(f"tune {job} --vary topology=h100,v100"))

    def test_the_suggested_command_predicts_the_chosen_row(self) -> None:
        for varied in "zero_stage=1,3", "dp=2,8", "gbs=8,24":
            command = f"tune --model gpt2-small --topology h100 --gpus 8 --vary {varied}"
            answer = self.json(command)
            suggested = self.text(command).replace("\\\n", "").split("Predict it: stepcast ")[1].splitlines()[0]
            self.assertEqual(self.json(suggested)["expected_step_time_s"],
                             answer["predictions"][answer["chosen"]]["expected_step_time_s"], suggested)

    def test_a_row_near_the_goal_loses_to_one_that_is_also_clearly_faster(self) -> None:
        answer = self.json("tune --model llama3.2-1b --seq-len 4096 --topology h200 --gpus 32 --tp 2 --mbs 4 "
                           "--global-batch-size 128 --vary plan.zero_stage=0,1,3 --goal energy")
        rows = answer["predictions"]
        self.assertLess(rows[0]["energy_per_step_j"], 1.05 * min(row["energy_per_step_j"] for row in rows))
        self.assertEqual(answer["chosen"], 1)

    def test_a_plan_search_is_as_good_as_one_with_fixed_sizes(self) -> None:
        job = "search --model qwen3-30b-a3b --topology b200 --gpus 64 --seq-len 4096 --global-batch-size 128"
        wide, narrow = (min(row["expected_step_time_s"] for row in self.json(job + fixed)["plans"])
                        for fixed in ("", " --tp 1 --pp 2 --mbs 2"))
        self.assertLess(wide, 1.01 * narrow)

    def test_different_gpus_are_ranked_by_the_goal_and_not_as_networks(self) -> None:
        for goal, key in ("time", "time_per_trillion_tokens_s"), ("rent", "rent_per_trillion_tokens_usd"):
            answer = self.json(f"search --model gpt2-small --vary topology=t4,a100 --gpus 2 --goal {goal}")
            self.assertNotIn("networks", answer)
            figures = [row[key] for row in answer["predictions"]]
            self.assertEqual(figures[answer["chosen"]], min(figures))

    def test_varied_tokens_are_those_of_the_flag(self) -> None:
        job = "--model gpt2-small --topology h100 --gpus 2"
        for row, tokens in zip(self.json(f"tune {job} --vary tokens=1B,1T")["predictions"], ("1B", "1T")):
            self.assertEqual(row["run"]["time_s"], self.json(f"predict {job} --tokens {tokens}")["run"]["time_s"])
        self.assertIn("gpus=8,16", self.text(f"tune {job} --vary nodes=1,2", 2))

    def test_a_row_names_its_tight_memory(self) -> None:
        needed = self.json("predict a.json")["reserved_memory_bytes"]
        self.assertIn("memory: tight", self.text(f"tune a.json --vary topology.device.memory_capacity={needed + 1}B"))

    def test_a_null_for_rl_is_an_error_of_the_file(self) -> None:
        (self.folder / "null.json").write_text(json.dumps({**JOB, "rl": None}))
        for command in "predict null.json", "tune null.json --vary plan.tp=1":
            self.assertIn("rl must be an object", self.text(command, 3))

    def test_a_varied_model_keeps_its_name_in_the_csv(self) -> None:
        for command in self.entrances("a.json", {"model": ["gpt2", "smollm2-135m"]}):
            self.assertEqual([row["model"] for row in self.csv(command)], ["gpt2", "smollm2-135m"], command)

    def test_different_jobs_have_no_winner(self) -> None:
        for scenario, vary in ("", {"scenario": ["a.json", "b.json"]}), ("a.json", {"model": ["gpt2", "smollm2-135m"]}):
            for command in self.entrances(scenario, vary):
                answer = self.json(command)
                self.assertTrue(answer["has_different_jobs"], command)
                self.assertNotRegex(json.dumps(answer), r'"(chosen|relative_to_best)"')
                self.assertNotRegex(self.text(command), r"Choose|Save|Predict it|> \d|best")
                self.assertEqual(len({row["parameters"] for row in self.csv(command)}), 2)

    def test_a_row_of_different_jobs_is_saved_only_by_its_number(self) -> None:
        command = f"search --vary scenario=a.json,b.json {QUICK} -o saved.json"
        self.assertIn("--row", self.text(command, 2))
        row = self.json(command + " --row 2")["predictions"][1]
        self.assertAlmostEqual(self.json("predict saved.json")["expected_step_time_s"], row["expected_step_time_s"])

    def test_batch_sizes_are_compared_by_throughput_and_the_plan_is_accounted_for(self) -> None:
        commands = self.entrances("a.json", {"training.global_batch_size": [2, 64]})
        for command, word in zip(commands, ("kept", "searched", "searched")):
            answer = self.json(command)
            self.assertEqual((answer["is_plan_searched"], answer.get("chosen")),
                             (word == "searched", None if "study" in command else 1))
            self.assertIn(f"The plan was {word}", self.text(command))

    def test_a_warning_reaches_every_format_also_from_a_store(self) -> None:
        notes = self.json("predict unfitted.json")["coded_notes"]
        warning, = (note["text"] for note in notes if note["code"] == "stack_beyond_fit")
        commands = self.entrances("unfitted.json", {"training.seq_len": [512, 1024]})
        commands[2] += " --store s.sqlite"
        commands.append(f"search unfitted.json --gpus 16 --set training.global_batch_size=16 {QUICK} "
                        "--vary nic_bandwidth=100Gb/s,400Gb/s")
        for command in commands:
            self.assertEqual(" ".join(self.text(command + " --report page.html").split()).count(warning), 1, command)
            self.assertIn(warning.split('"')[-1][:30], (self.folder / "page.html").read_text())
            self.assertIn(warning, self.json(command)["warnings"])
            self.assertEqual([warning in row["warnings"] for row in self.csv(command)], [True, True])

    def test_the_length_of_the_run_counts_as_in_predict(self) -> None:
        run = self.json("predict a.json --tokens 1T")["run"]
        command = "tune a.json --tokens 1T --vary plan.recompute=none,full"
        self.assertEqual(self.json(command)["predictions"][0]["run"]["time_s"], run["time_s"])
        self.assertIn(f" {run['time_s'] / 86400:,.0f} days", self.text(command))

    def test_each_job_gets_the_price_of_its_network(self) -> None:
        rows = self.csv("tune --vary scenario=a.json,b.json --gpus 16 --gbs 16 --vary network=infiniband,ethernet")
        prices = [float(row["network_price_usd"]) for row in rows]
        self.assertEqual(prices[:2], prices[2:])
        self.assertNotEqual(prices[0], prices[1])

    def python_results(self) -> list[Any]:
        os.environ["STEPCAST_PROGRAM"] = PROGRAM
        vary = {"training.seq_len": [512, 1024], "training.global_batch_size": [8, 4]}
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            return [stepcast.tune(JOB, vary=vary, pair=list(vary)),
                    stepcast.search(JOB, vary=vary, pair=list(vary), effort=0.02),
                    stepcast.search({"scenario": JOB, "vary": vary, "pair": list(vary)}, effort=0.02)]

    def test_python_takes_dicts(self) -> None:
        tuned, searched, study = self.python_results()
        self.assertEqual((tuned.best, searched.best), (None, None))
        self.assertEqual([row.plan for row in searched.predictions], [row.answer.plan for row in study.answers])
        jobs = stepcast.tune(vary={"scenario": [JOB, self.folder / "b.json"]})
        self.assertEqual([row["values"]["scenario"] for row in jobs.predictions], ["#1", str(self.folder / "b.json")])

    def test_python_pairs_the_keys_of_dicts_and_keeps_the_other_fields(self) -> None:
        os.environ["STEPCAST_PROGRAM"] = PROGRAM
        job = {**JOB, "training": {"global_batch_size": 8, "seq_len": 512, "precision": "fp8"}}
        sizes = [{"seq_len": 512, "global_batch_size": 8}, {"seq_len": 1024, "global_batch_size": 4}]
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            rows = stepcast.tune(job, vary={"training": sizes}).predictions
            self.assertEqual([row.expected_step_time_s for row in rows],
                             [stepcast.predict(job, training=size).expected_step_time_s for size in sizes])
        with self.assertRaisesRegex(ValueError, "the same keys"):
            stepcast.tune(job, vary={"training": [*sizes, {"seq_len": 8}]})

    @unittest.skipUnless(importlib.util.find_spec("pandas"), "needs pandas")
    def test_a_data_frame_has_a_row_for_each_combination(self) -> None:
        for result in self.python_results():
            frame = result.to_pandas()
            self.assertEqual(frame.iloc[:, :2].to_dict("list"),
                             {"training.seq_len": [512, 1024], "training.global_batch_size": [8, 4]})
            self.assertTrue((frame.expected_step_time_s > 0).all())


if __name__ == "__main__":
    DEBIAN = "/usr/bin/python3"  # python3-pandas is Debian's
    if not importlib.util.find_spec("pandas") and sys.executable != DEBIAN and os.path.exists(DEBIAN):
        os.execv(DEBIAN, [DEBIAN, "-B", *sys.argv])
    unittest.main()
