"""The Python module, on the program that was built."""
import array
import contextlib
import importlib.util
import io
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import threading
import types
import unittest
import warnings

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tools" / "python"))
os.environ["STEPCAST_PROGRAM"] = os.environ["STEPCAST_BINARY"]

import stepcast  # noqa: E402

SCENARIO = ROOT / "scenarios" / "live-tiny-dp2.json"


def printed(*words):
    run = subprocess.run([os.environ["STEPCAST_BINARY"], *words], capture_output=True, check=True)
    return json.loads(run.stdout)


class Answers(unittest.TestCase):
    def test_are_the_documents_of_the_command_line(self):
        self.assertEqual(stepcast.predict("live-tiny-1"), printed("predict", "live-tiny-1", "--json"))
        self.assertEqual(stepcast.explain(SCENARIO), printed("explain", str(SCENARIO), "--json"))
        found = printed("search", "live-tiny-dp2", "--json", "--top", "2")
        self.assertEqual(stepcast.search("live-tiny-dp2", top=2), found)

    def test_have_keys_as_attributes_at_every_depth(self):
        step = stepcast.predict("live-tiny-1")
        self.assertEqual(step.stages[0].at_peak.parameters_bytes, step["stages"][0]["at_peak"]["parameters_bytes"])
        with self.assertRaisesRegex(AttributeError, "step_time_s"):
            step.step_time

    def test_print_as_summaries(self) -> None:
        step = stepcast.predict("live-tiny-dp2")
        self.assertRegex(str(step), rf"MFU {100 * step.simulated.causal_model_flops_utilization:.0f} %")
        self.assertEqual(step.mfu, step.simulated.causal_model_flops_utilization)
        self.assertIn("expected_step_time_s", dir(step))
        with self.assertRaisesRegex(AttributeError, "is uncorrected"):
            step.step_time_s

    def test_every_kind_has_a_type_and_a_summary(self) -> None:
        job = {"model": "smollm2-135m", "topology": "h100"}
        capture = ROOT / "tests/capture/records/ddp.json"
        with tempfile.TemporaryDirectory() as folder:
            study = pathlib.Path(folder, "study.json")
            study.write_text(json.dumps({"scenario": "live-tiny-dp2", "vary": {"num_gpus": [1, 2]}}))
            for answer, kind, text in (
                (stepcast.predict(**job, rl=True, prompts=16), stepcast.RlStep, "engines"),
                (stepcast.search(**job, rl=True, prompts=16, gpus=1), stepcast.RlStep, "engines"),
                (stepcast.search(**job, gpus=16, vary=["nic_bandwidth=1Gb/s,2Gb/s", "routing=sprayed,hashed"]),
                 stepcast.Networks, "Choose"),
                (stepcast.search(capture, vary="num_gpus=8,16"), stepcast.Tuning, "num_gpus=16"),
                (stepcast.search(capture, tokens="1B", topologies="h100"), stepcast.Offers, "USD"),
                (stepcast.search(study), stepcast.Study, "num_gpus=2"),
                (stepcast.explain("live-tiny-dp2", against="tp 2, dp 1"), stepcast.Answer, "slower"),
            ):
                self.assertIsInstance(answer, kind)
                self.assertIn(text, repr(answer))
                self.assertIn(text, answer._repr_html_())

    def test_print_the_text_of_the_terminal(self) -> None:
        with stepcast.Worker() as worker:
            for flags in ([], ["run.tokens=5e11"], ["run.tokens=5e11", "topology.price_per_gpu_hour=null"]):
                text = worker.ask(["predict", "gpt-22b-8xa100-full", *(f"--set={flag}" for flag in flags)])
                self.assertEqual(repr(worker.predict("gpt-22b-8xa100-full", set=flags)),
                                 text[:text.index("\n\nFind a faster plan")])

    def test_do_not_print_that_a_job_fits_if_it_ran_out_of_memory(self) -> None:
        shown = repr(stepcast.predict(model="qwen3-0.6b", topology="h100", gpus=1, mbs=1, measured="oom"))
        self.assertIn("out of memory", shown)
        self.assertNotIn("fits", shown)

    def test_collectives_and_models(self) -> None:
        found = stepcast.collective("dgx-h100", op="all_gather", gpus=16, min="1G")
        self.assertEqual(found, printed(*"collective dgx-h100 --op all_gather --gpus 16 --min 1G --json".split()))
        self.assertIn("1073741824", repr(found))
        with self.assertRaisesRegex(stepcast.StepcastError, "colour"):
            stepcast.collective("dgx-h100", colour=1)
        self.assertIn("llama3-8b", stepcast.models())

    def test_warn_at_the_line_of_the_caller(self) -> None:
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            stepcast.predict(model="llama3.2-1b", topology="h100", gpus=1, mbs=1, lora=True, samples=3)
        self.assertEqual({warning.filename for warning in caught}, {__file__})

    def test_a_dash_is_standard_output(self) -> None:
        with contextlib.redirect_stdout(io.StringIO()) as output:
            self.assertEqual(stepcast.predict("live-tiny-1", csv="-"), stepcast.predict("live-tiny-1"))
        self.assertRegex(output.getvalue(), r"\Ascenario,.*,expected_step_time_s,.*\n.*\n\Z")

    def test_show_text_of_others_as_text(self):
        step = stepcast.predict(SCENARIO, set=["model.name=<script>alert(1)</script>"])
        self.assertIn("&lt;script&gt;", step._repr_html_())
        self.assertNotIn("<script>", step._repr_html_())


class Scenarios(unittest.TestCase):
    def test_name_file_and_dict_are_the_same(self):
        by_name = stepcast.predict("live-tiny-dp2").simulated.step_time_s
        self.assertEqual(by_name, stepcast.predict(SCENARIO).simulated.step_time_s)
        self.assertEqual(by_name, stepcast.predict(json.loads(SCENARIO.read_text())).simulated.step_time_s)

    def test_changes_are_merged(self):
        changed = stepcast.predict("live-tiny-dp2", plan={"micro_batch_size": 1})
        self.assertEqual((changed.dp, changed.micro_batch_size), (2, 1))
        unnamed = stepcast.predict("live-tiny-dp2", name=None)
        self.assertEqual(unnamed.simulated.step_time_s, stepcast.predict(SCENARIO).simulated.step_time_s)

    def test_common_fields_need_no_object_and_dp_follows(self) -> None:
        changed = stepcast.predict("live-tiny-dp2", num_gpus=2, tp=2, seq_len=16)
        self.assertEqual((changed.tp, changed.dp), (2, 1))
        spelled_out = stepcast.predict("live-tiny-dp2", plan={"tp": 2, "dp": 1}, training={"seq_len": 16})
        self.assertEqual(changed.simulated.step_time_s, spelled_out.simulated.step_time_s)
        keywords = stepcast.predict(**json.loads(SCENARIO.read_text()))
        self.assertEqual(keywords.simulated.step_time_s, stepcast.predict(SCENARIO).simulated.step_time_s)

    def test_measured_takes_a_path_or_a_list(self) -> None:
        before = stepcast.predict("llama3-70b-256xh100")
        run = json.loads((ROOT / "scenarios" / "llama3-70b-256xh100.json").read_text())
        with tempfile.TemporaryDirectory() as folder:
            path = pathlib.Path(folder) / "run.json"
            path.write_text(json.dumps({**run, "measured": {"step_time": f"{1.2 * before.simulated.step_time_s} s"}}))
            after = stepcast.predict("llama3-70b-256xh100", measured=path)
            self.assertEqual(after, stepcast.predict("llama3-70b-256xh100", measured=[folder]))
        self.assertAlmostEqual(after.expected_step_time_s / before.simulated.step_time_s, 1.2, delta=0.02)

    def test_fields_of_a_named_topology_are_changed(self) -> None:
        slow = stepcast.predict("live-tiny-dp2", topology={"node": {"intra_bandwidth": "1 MB/s"}})
        self.assertGreater(slow.simulated.step_time_s, stepcast.predict(SCENARIO).simulated.step_time_s)
        by_set = stepcast.predict("live-tiny-dp2", set=["topology.node.intra_bandwidth=1 MB/s"])
        self.assertEqual(slow.simulated.step_time_s, by_set.simulated.step_time_s)

    def test_numpy_numbers_are_numbers(self) -> None:
        class Scalar:
            """Is no int, but has tolist(), like numpy.int64."""

            def tolist(self) -> int:
                return 1

        numpy = importlib.import_module("numpy") if importlib.util.find_spec("numpy") else None
        one = numpy.int64(1) if numpy else Scalar()
        counts = numpy.array([1, 2]) if numpy else array.array("q", [1, 2])
        step = stepcast.predict("live-tiny-dp2", micro_batch_size=one, tokens=numpy.float64(1e6) if numpy else 1e6)
        self.assertEqual(step, stepcast.predict("live-tiny-dp2", micro_batch_size=1, tokens=1e6))
        self.assertEqual(stepcast.search("live-tiny-dp2", gpus=counts).best.num_gpus, 2)

    def test_a_plan_that_was_found_replaces_the_old_one(self):
        best = stepcast.search("live-tiny-dp2").best
        self.assertEqual(stepcast.predict("live-tiny-dp2", plan=best.plan).simulated.step_time_s,
                         best.simulated.step_time_s)

    def test_the_best_plan_of_each_size_replaces_the_old_one_too(self) -> None:
        # The scenario's shard_group must not survive.
        name, job = "llama3-8b-128xh100-hsdp", {"global_batch_size": 32}
        for row in stepcast.search(name, gpus=[8, 16], effort=0.05, **job).best_by_gpus:
            step = stepcast.predict(name, num_gpus=row.num_gpus, plan=row.plan, **job)
            self.assertAlmostEqual(step.simulated.step_time_s / row.simulated.step_time_s, 1, places=5)

    def test_dp_follows_a_degree_beside_a_found_plan(self) -> None:
        step = stepcast.predict("live-tiny-dp2", plan=stepcast.Plan({"tp": 1, "dp": 2}), tp=2, num_gpus=2)
        self.assertEqual((step.tp, step.dp), (2, 1))

    def test_a_changed_scenario_is_not_overwritten(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            mine = pathlib.Path(folder, "mine.json")
            mine.write_text(SCENARIO.read_text())
            with self.assertRaisesRegex(stepcast.StepcastError, "would overwrite"):
                stepcast.predict(mine, seq_len=16, report=mine)
            self.assertEqual(mine.read_text(), SCENARIO.read_text())

    def test_paths_begin_in_the_folder_of_the_file(self):
        with tempfile.TemporaryDirectory() as folder:
            scenario = json.loads(SCENARIO.read_text())
            model = json.loads((ROOT / "models" / f"{scenario['model']}.json").read_text())
            pathlib.Path(folder, "own.json").write_text(json.dumps(model))
            mine = pathlib.Path(folder, "mine.json")
            mine.write_text(json.dumps({**scenario, "model": "./own.json"}))
            expected = stepcast.predict(SCENARIO).simulated.step_time_s
            self.assertEqual(stepcast.predict(mine).simulated.step_time_s, expected)
            self.assertEqual(stepcast.predict(mine, name="changed").simulated.step_time_s, expected)
            self.assertEqual(stepcast.predict(mine, model=pathlib.Path("own.json")).simulated.step_time_s, expected)


class QuestionsWithoutAScenario(unittest.TestCase):
    JOB = {"model": "Qwen/Qwen3-0.6B", "topology": "H100"}

    def test_get_the_defaults_of_the_command_line(self) -> None:
        for command, keywords, flags in [
            ("predict", {}, ""),
            ("predict", {"stack": "torchtitan"}, "--stack torchtitan"),
            ("predict", {"gpus": 4, "plan": {"tp": 2}, "tokens": "3T"}, "--gpus 4 --tp 2 --tokens 3e12"),
            ("predict", {"lora": True, "objective": "dpo", "samples": "50k", "gradient_checkpointing": False},
             "--lora --dpo --samples 50000 --no-gradient-checkpointing"),
            ("search", {"gpus": 2, "seq_len": "1k"}, "--gpus 2 --seq-len 1024"),
        ]:
            answer = getattr(stepcast, command)(**self.JOB, **keywords)
            line = f"{command} --model Qwen/Qwen3-0.6B --topology dgx-h100 --json {flags}"
            self.assertEqual(answer, printed(*line.split()))
            self.assertIn("--global-batch-size", str(answer))

    def test_a_transformers_configuration_is_a_model(self) -> None:
        sizes = {"model_type": "gpt2", "n_layer": 12, "n_embd": 768, "n_head": 12, "n_positions": 1024,
                 "vocab_size": 50257}
        config = types.SimpleNamespace(model_type="gpt2", name_or_path="me/mine",
                                       to_json_string=lambda: json.dumps(sizes))
        step = stepcast.predict(model=config, topology="h100", gpus=1)
        self.assertEqual((step.model, step.parameters), ("mine", 124_439_808))  # Transformers counts as many.

    def test_a_plan_that_was_found_gets_no_defaults(self) -> None:
        plans = stepcast.search(**self.JOB, gpus=2, variants=True, within=50).plans
        found = next(found for found in plans if found.plan.dp == 2 and "overlap_param_gather" not in found.plan)
        self.assertEqual(stepcast.predict(**self.JOB, gpus=2, plan=found.plan).simulated.step_time_s,
                         found.simulated.step_time_s)

    def test_compare_clusters(self) -> None:
        found = stepcast.search(model="qwen3-0.6b", gpus=1, tokens="1B", topologies=["h100", "b200"])
        self.assertRegex(str(found), r"Rent 1 x B200: about \d+ h")
        self.assertIsInstance(found.best.plan, stepcast.Plan)

    def test_a_deadline_gives_a_recommendation(self) -> None:
        found = stepcast.search(model="qwen3-0.6b", stack="megatron-core", tokens="1B", deadline="1d", budget="1k",
                                confidence=80, topologies="h100")
        line = "search --model qwen3-0.6b --tokens 1e9 --deadline 1d --budget 1000 --confidence 80 --topologies h100"
        self.assertEqual(found, printed(*line.split(), "--json"))
        self.assertLessEqual(found.best.run.time_at_confidence_s, 86400)
        self.assertIn(found.summary, str(found))

    def test_a_comparison_without_a_winner_raises_its_result(self) -> None:
        with self.assertRaises(stepcast.StepcastError) as caught:
            stepcast.search(model="llama3-70b", gpus=1, tokens="1B", topologies="h100")
        self.assertEqual(caught.exception.exit_code, 4)
        self.assertIsInstance(caught.exception.answer, stepcast.Offers)

    def test_true_is_no_file_name(self) -> None:
        with self.assertRaisesRegex(stepcast.StepcastError, "--report needs a value"):
            stepcast.predict(**self.JOB, report=True, tp=4)

    def test_flags_that_the_help_omits_are_keywords_too(self) -> None:
        job = dict(self.JOB, gpus=2, mbs=1, tokens="1B")
        # Three failures a day on 2 GPUs are 12 on 8 GPUs.
        self.assertEqual(stepcast.predict(**job, mtbf="8h", checkpoint_interval="30min").run,
                         stepcast.predict(**job, set=["run.failures=12", "run.checkpoint_interval=30min"]).run)

    def test_a_float_with_three_decimals_is_not_ambiguous(self) -> None:
        job = dict(self.JOB, gpus=1, mbs=1)
        self.assertEqual(stepcast.predict(**job, mean_length=212.345), stepcast.predict(**job, mean_length="212.3450"))

    def test_a_list_is_not_joined_into_one_number(self) -> None:
        with self.assertRaisesRegex(stepcast.StepcastError, "--budget"):
            stepcast.search(model="qwen3-0.6b", gpus=1, tokens="1B", topologies="h100", budget=[100, 500])

    def test_a_keyword_without_effect_warns(self) -> None:
        with self.assertWarnsRegex(stepcast.StepcastWarning, "no effect on one step"):
            stepcast.predict("live-tiny-1", set="run.failures=3")
        self.assertIn("10 Gb/s", stepcast.collective("4090", nodes=2, max="8").assumed)

    def test_an_unknown_keyword_is_named(self) -> None:
        with self.assertRaisesRegex(stepcast.StepcastError, "colour"):
            stepcast.predict(**self.JOB, colour=1)


class Mistakes(unittest.TestCase):
    def test_say_what_the_command_line_says(self):
        with self.assertRaisesRegex(stepcast.StepcastError, "did you mean \"live-tiny-1\"") as caught:
            stepcast.predict("live-tiny-11")
        self.assertEqual(caught.exception.exit_code, 3)
        with self.assertRaisesRegex(stepcast.StepcastError, "did you mean \"live-tiny-1\""):
            stepcast.predict("live-tiny-11", num_gpus=2)
        with self.assertRaises(stepcast.StepcastError) as caught:
            stepcast.predict("live-tiny-dp2", plan={"dp": 3})
        self.assertEqual(caught.exception.exit_code, 4)

    def test_a_worker_that_dies_is_an_exception_and_the_next_question_is_answered(self):
        worker = stepcast.Worker()
        os.kill(worker._process.pid, signal.SIGKILL)
        worker._process.wait()
        with self.assertRaisesRegex(stepcast.StepcastError, "signal 9"):
            worker.predict("live-tiny-1")
        worker.close()
        with self.assertRaisesRegex(stepcast.StepcastError, "closed"):
            worker.predict("live-tiny-1")
        self.assertGreater(stepcast.predict("live-tiny-1").simulated.step_time_s, 0)

    def test_an_interrupted_query_leaves_no_stale_answer(self) -> None:
        def interrupt(*_: object) -> None:
            os.kill(worker._process.pid, signal.SIGCONT)
            raise KeyboardInterrupt

        self.addCleanup(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, interrupt))
        with stepcast.Worker() as worker:
            expected = worker.predict("live-tiny-1")
            os.kill(worker._process.pid, signal.SIGSTOP)
            with self.assertRaises(KeyboardInterrupt):
                signal.setitimer(signal.ITIMER_REAL, 0.2)
                worker.predict("live-tiny-dp2")
            self.assertEqual(worker.predict("live-tiny-1"), expected)

    def test_a_mistake_does_not_end_the_worker(self):
        with stepcast.Worker() as worker:
            for words in (["live", "live-tiny-1"], ["predict"], ["nonsense"], []):
                with self.assertRaises(stepcast.StepcastError):
                    worker.ask(words)
            self.assertIn(" per step ", worker.ask(["predict", "live-tiny-1"]))


class Threads(unittest.TestCase):
    def test_share_a_worker(self):
        def step_time(size):
            return stepcast.predict("live-tiny-1", plan={"micro_batch_size": size}).simulated.step_time_s

        expected = {size: step_time(size) for size in (1, 2, 4, 8)}
        found = {}

        def ask(size):
            found[size] = step_time(size)

        threads = [threading.Thread(target=ask, args=(size,)) for size in expected]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(found, expected)


if __name__ == "__main__":
    unittest.main()
