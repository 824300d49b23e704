"""Follows stepcast's advice as a user would, and checks that it is valid, fits, exports and is safe.

STEPCAST_JOBS=200 sets the number of seeded jobs, and STEPCAST_DEFAULTS=30 that of default plans.
"""
import json
import os
import random
import re
import shlex
import subprocess
import tempfile
import unittest
from typing import Any

from sweeps import sampled

Json = dict[str, Any]
BINARY = os.environ["STEPCAST_BINARY"]
MODELS = {"llama3.2-3b": 4, "llama3-8b": 8, "qwen2.5-14b": 8, "qwen3-32b": 16, "mixtral-8x7b": 32, "qwen3-30b-a3b": 16}
STACKS = ["megatron-core", "torchtitan", "transformers", {"like": "transformers", "sharding": "deepspeed"}]
SHALLOW = "--model llama3.2-1b --num-layers 2 --topology h100"
MOE = {"model": "qwen3-30b-a3b", "topology": "dgx-b200", "num_gpus": 8, "stack": "megatron-core",
       "plan": {"ep": 8, "zero_stage": 1}, "training": {"global_batch_size": 64, "seq_len": 4096}}


def run(command: str, *more: Any) -> subprocess.CompletedProcess[str]:
    words = [json.dumps(word) if isinstance(word, dict) else str(word) for word in more]
    return subprocess.run([BINARY, *command.split(), *words], capture_output=True, text=True)


def answer(command: str, *more: Any) -> Json:
    done = run(command, *more, "--json")
    assert done.stdout, done.stderr
    result: Json = json.loads(done.stdout)
    return result


def screen(command: str, *more: Any) -> str:
    done = run(command, *more)
    return " ".join((done.stdout + done.stderr).split())


def options(remedy: Json) -> list[str]:
    return [word for setting in remedy["settings"] for word in ("--set", setting)]


def seeded_job(seed: int) -> Json:
    """Returns a job with little care for its plan. Every second one also has a wrong field."""
    draw = random.Random(seed)
    stack = draw.choice(STACKS)
    model = draw.choice([name for name in MODELS if stack != "torchtitan" or name.startswith(("llama", "qwen3"))])
    gpus = MODELS[model] * draw.choice([1, 2, 4]) // 2
    plan: Json = {"micro_batch_size": draw.choice([2, 4]), "zero_stage": draw.choice([0, 1, 3])}
    if stack in STACKS[:2]:
        plan |= {"tp": draw.choice([1, 1, 2]), "pp": draw.choice([1, 1, 2])}
    if seed % 2:
        plan |= draw.choice([{"tp": 3}, {"pp": 5}, {"cp": 3}, {"ep": 7}, {"micro_batch_size": 3}, {"virtual_stages": 3},
                             {"schedule": "zb_v"}, {"zero_stage": 3, "overlap_grad_reduce": True}, {"dp": 5}])
    return {"model": model, "topology": draw.choice(["dgx-h100", "dgx-a100"]), "num_gpus": gpus, "stack": stack,
            "plan": plan, "training": {"global_batch_size": 4 * gpus, "seq_len": draw.choice([8192, 16384, 32768])}}


class Suggestions(unittest.TestCase):
    def test_every_suggestion_is_valid_fits_and_exports(self) -> None:
        followed = 0
        for seed in sampled(range(int(os.environ.get("STEPCAST_JOBS", 12)))):
            job = seeded_job(seed)
            with self.subTest(json.dumps(job)):
                followed += self.follow_suggestions(job)
        self.assertGreater(followed, 0)

    def follow_suggestions(self, job: Json) -> int:
        problems = answer("check", job)["files"][0]["problems"]
        remedies = [remedy for problem in problems for remedy in problem["remedies"]]
        for remedy in remedies:
            for command in ("check", "export launch -o -"):
                done = run(command, job, *options(remedy))
                self.assertEqual(done.returncode, 0, f"{remedy['settings']}: {done.stderr}")
        if any("use more GPUs" in problem["message"] for problem in problems):
            self.assertEqual(run("search", job).returncode, 4)
        return len(remedies)

    def test_a_remedy_for_flags_has_the_stated_step_time(self) -> None:
        for job in ("--model llama3-8b --topology h100 --stack torchtitan --mbs 16 --seq-len 8k",
                    "--model qwen3-32b --topology h100 --gpus 3 --mbs 1",
                    "--model qwen2.5-14b --topology a100 --gpus 2 --samples 20k --zero-stage 0 --mbs 4",
                    "--model llama3-8b --topology h100 --mbs 8 --gradient-accumulation-steps 2"):
            remedies = re.findall(r"step time \((.*?)\), .*?:(.*)", run(f"predict {job}").stderr)
            self.assertTrue(remedies, job)
            for step, settings in remedies:
                self.assertIn(f": {step} per step", screen(f"predict {job}", *shlex.split(settings)))

    def test_the_nearest_plan_of_the_trainer_for_long_sequences_exports(self) -> None:
        job = {"model": "llama3-8b", "topology": "dgx-a100", "num_gpus": 16, "stack": "transformers",
               "plan": {"pp": 5}, "training": {"global_batch_size": 64, "seq_len": 32768}}
        self.assertGreater(self.follow_suggestions(job), 0)

    def test_an_invalid_rl_plan_gets_no_script(self) -> None:
        job = {**MOE, "plan": {"ep": 3, "zero_stage": 1}, "training": {},
               "rl": {"prompts": 64, "samples_per_prompt": 8, "prompt_lengths": {"mean": 200, "max": 1024},
                      "response_lengths": {"mean": 1000, "max": 4096}}}
        self.assertEqual(run("export verl", job, "-o", "-").returncode, 4)

    def test_a_set_field_can_depend_on_a_pinned_degree(self) -> None:
        found = answer("search --model llama3.2-1b --topology h100 --gpus 2 --cp 2 --set plan.cp_exchange=ring")
        self.assertEqual(found["plans"][0]["plan"]["cp"], 2)

    def test_more_expert_parallelism_is_a_remedy(self) -> None:
        self.assertIn("--set plan.ep=", screen("predict", MOE, "--set", "plan.ep=1"))

    def test_a_remedy_says_which_flag_it_overrides_and_another_keeps_them(self) -> None:
        job = "predict --model llama3-8b --topology h200 --seq-len 4k --mbs 4 --recompute none"
        text = screen(job)
        self.assertIn("overrides your plan.micro_batch_size", text)
        self.assertLess(text.count("overrides your"), text.count("% step time"))

    def test_a_remedy_says_that_it_overrides_dp(self) -> None:
        text = screen(f"predict {SHALLOW} --gpus 4 --dp 4 --seq-len 256k --global-batch-size 4")
        self.assertGreater(text.count("--set plan.dp="), 0)
        self.assertEqual(text.count("overrides your plan.dp"), text.count("--set plan.dp="))

    def test_a_suggested_search_keeps_the_batch(self) -> None:
        # 2 GPUs take 16 microbatches of 64 sequences each.
        for command in ("memory", "explain"):
            text = screen(f"{command} {SHALLOW} --gpus 2 --mbs 64 --gradient-accumulation-steps 16 --seq-len "
                          + ("4k" if command == "memory" else "128"))
            self.assertRegex(text, "stepcast search .* --global-batch-size 2048 More")
        self.assertNotIn("--global-batch-size 16", screen(f"predict {SHALLOW} --gpus 2 --mbs 2 --batch-size 16"))

    def test_a_job_that_ran_out_of_memory_is_not_said_to_fit(self) -> None:
        for run_flags in ("--measured oom", "--set measured.out_of_memory=true"):
            self.assertRegex(screen(f"memory {SHALLOW} --gpus 2 --mbs 1 {run_flags}"),
                             "does not fit.*ran out of memory")

    def test_a_gptq_checkpoint_is_sharded_only_with_bitsandbytes(self) -> None:
        job = {"model": "llama3-70b", "topology": "a10g-4", "num_gpus": 4, "stack": "transformers",
               "imported_from": "llama-factory", "plan": {"recompute": "full"},
               "training": {"global_batch_size": 4, "seq_len": 1024, "base_weights": "gptq_int4",
                            "adapters": {"rank": 8, "targets": ["all_linear"]}}}
        text = screen("predict", job)
        self.assertEqual(text.count("base_weights=nf4_double"), text.count("% step time"))
        self.assertRegex(text, "in LLaMA-Factory: .*quantization_bit: 4")


class OwnKeys(unittest.TestCase):
    def test_they_include_the_flags_and_keep_the_batch(self) -> None:
        job = {"model": "llama3-8b", "topology": "dgx-h100", "num_gpus": 8, "stack": "transformers",
               "imported_from": "llama-factory", "plan": {"micro_batch_size": 4},
               "training": {"global_batch_size": 64, "seq_len": 2048}}
        self.assertRegex(screen("predict", job, "--mbs", 1),
                         "per_device_train_batch_size: 1.*gradient_accumulation_steps: 8")
        self.assertRegex(screen("predict", job, "--gpus", 16), "on 16 GPUs.*gradient_accumulation_steps: 1")
        self.assertNotIn("no known key for plan.tp", screen("predict", job, "--tp", 3))

    def test_offloaded_modules_are_not_offloaded_layers(self) -> None:
        job = {"model": "llama3-8b", "topology": "dgx-h100", "num_gpus": 8, "stack": "megatron-core",
               "imported_from": "megatron-lm", "plan": {"zero_stage": 1},
               "training": {"global_batch_size": 64, "seq_len": 8192}}
        text = screen("predict --mbs 8 --set plan.offload_activations=true", job,
                      "--set", 'plan.offload_modules=["core_attn"]')
        self.assertIn("--fine-grained-activation-offloading", text)
        self.assertNotIn("--cpu-offloading-num-layers", text)

    def test_a_script_without_a_global_batch_can_get_more_replicas(self) -> None:
        with tempfile.NamedTemporaryFile("w", suffix=".sh") as script:
            print("torchrun pretrain_gpt.py --num-layers 32 --hidden-size 4096 --num-attention-heads 32 --bf16",
                  "--seq-length 2048 --vocab-size 32000 --micro-batch-size 1 --tensor-model-parallel-size 8",
                  file=script, flush=True)
            self.assertIn("tp 4, pp 1, dp 3", screen("import megatron-lm --topology h100 --gpus 12 -o -", script.name))


class Recommendations(unittest.TestCase):
    def test_a_default_plan_is_safe_if_a_safe_plan_is_near(self) -> None:
        for seed in sampled(range(int(os.environ.get("STEPCAST_DEFAULTS", 3)))):
            draw = random.Random(seed)
            model = draw.choice(list(MODELS))
            job = (f"--model {model} --gpus {MODELS[model] * draw.choice([1, 2, 4])} --stack {draw.choice(STACKS[:2])} "
                   f"--topology {draw.choice(['h100', 'a100', 'h200'])} --seq-len {draw.choice(['4k', '8k'])}")
            with self.subTest(job):
                if answer(f"predict {job}")["out_of_memory_chance"] >= 0.05:
                    near = answer(f"search {job} --variants --effort 3")["plans"]
                    self.assertEqual([plan["plan"] for plan in near if plan["out_of_memory_chance"] < 0.05], [])

    def test_a_safe_plan_wins_over_a_slightly_faster_one(self) -> None:
        job = "--model llama3-8b --topology h100 --gpus 64 --tokens 1T"
        self.assertLess(answer(f"predict {job}")["out_of_memory_chance"], 0.05)
        self.assertNotIn("Find a faster plan", screen(f"predict {job}"))

    def test_full_recomputation_with_a_larger_microbatch_can_be_the_safe_plan(self) -> None:
        job = "predict --model qwen3-32b --gpus 64 --stack torchtitan --topology a100 --seq-len 8k"
        self.assertLess(answer(job)["out_of_memory_chance"], 0.05)
        self.assertGreater(answer(job, "--recompute", "by_operator")["out_of_memory_chance"], 0.05)

    def test_a_risky_default_for_fine_tuning_is_replaced(self) -> None:
        job = "predict --model qwen2.5-14b --topology h100 --gpus 4 --samples 10k"
        self.assertGreater(answer(job, "--mbs", 2)["out_of_memory_chance"], 0.05)
        self.assertLess(answer(job)["out_of_memory_chance"], 0.05)

    def test_the_trainers_winner_for_long_sequences_exports(self) -> None:
        job = "search --model llama3-8b --topology h100 --stack transformers --global-batch-size 8 --launch --seq-len"
        self.assertIn("trainer.train()", run(job, "64k").stdout)
        self.assertIn("cp_size=", run(job, "256k").stdout)

    def test_an_error_says_that_only_exportable_remedies_were_tried(self) -> None:
        job = "predict --model qwen3-0.6b --topology h100 --gpus 1 --dpo --qlora --seq-len 32k"
        self.assertIn("--set training.loss=chunked", screen(job))
        job += " --stack transformers-liger"
        self.assertIn("supports and stepcast can export makes it fit", screen(job + " --set training.loss=plain"))
        self.assertEqual(run(job, "--set", "training.loss=chunked").returncode, 0)

    def test_a_job_without_a_script_is_not_offered_one(self) -> None:
        job = "search --model qwen3-0.6b --topology h100 --gpus 1 --stack torchtitan --precision fp8"
        self.assertIn("--launch", screen(job))
        self.assertNotIn("--launch", screen(job, "--set", "training.loss=chunked"))
        for model, exports in (("gpt2-small --set model.norm=rms_norm", False), ("gpt2-small", True)):
            job = f"search --model {model} --topology h100 --gpus 1 --stack transformers"
            self.assertEqual(run(job, "--launch").returncode == 0, exports)
            self.assertEqual("--launch" in screen(job), exports)
            self.assertEqual("--launch" in screen(job, "--verbose", "--tokens", "1B", "--deadline", "9d"), exports)

    def test_a_plan_without_headroom_is_a_labelled_row(self) -> None:
        job = "search --model llama3-8b --topology h100 --tp 1 --pp 1 --cp 1 --zero-stage 1 --seq-len 2k"
        job += " --mbs 2 --gpus 64 --headroom 15"
        result = answer(job)
        self.assertLess(result["riskier"]["expected_step_time_s"], result["plans"][0]["expected_step_time_s"])
        self.assertRegex(screen(job), r"Row 1 is [\d.]+ % faster, but")

    def test_an_unmeasured_option_must_gain_five_percent(self) -> None:
        job = "search --model llama3-8b --topology h100 --tp 2 --pp 1 --cp 1 --mbs 1 --zero-stage 1"
        self.assertEqual(answer(job, "--within", 0)["plans"][0]["plan"]["tp_overlap"], "ring")
        chosen = answer(job)["plans"][0]
        self.assertNotIn("tp_overlap", chosen["plan"])

    def test_the_times_of_a_search_are_those_of_predict(self) -> None:
        long_step = "--model llama3-70b --topology h100 --gpus 64 --global-batch-size 1024 --tp 8 --pp 8 --cp 1 --mbs 1"
        offloading = "--model llama2-70b --topology a100 --gpus 8 --samples 10000"
        for job in (long_step, offloading):
            with tempfile.TemporaryDirectory() as folder:
                found = answer(f"search {job} --effort 0.1 -o", f"{folder}/best.json")["plans"][0]
                predicted = answer("predict", f"{folder}/best.json")
            self.assertAlmostEqual(found["expected_step_time_s"] / predicted["expected_step_time_s"], 1, places=5)

    def test_the_default_batch_does_not_grow_with_the_gpus(self) -> None:
        # 0.58 * (1e11)^0.571 is 1.1 M tokens, and the nearest power of two is 256 sequences of 4,096.
        for gpus in (64, 1024):
            job = f"memory --model llama3-8b --topology h100 --tokens 100B --gpus {gpus}"
            self.assertEqual(answer(job)["global_batch_size"], 256)

    def test_a_winner_without_master_weights_says_so(self) -> None:
        job = "search --model qwen2.5-0.5b --samples 10k --mean-length 200 --topologies h100 --gpus 1 --deadline 1d"
        self.assertIn("without fp32 master weights", screen(job))
        self.assertNotIn("without fp32 master weights", screen(job, "--set", "training.master_weights=true"))

    def test_gpus_that_verl_cannot_divide_the_batch_among_do_not_compete(self) -> None:
        job = "search --model qwen2.5-0.5b --rl --rl-steps 10 --response-length 200 --prompts 128 --topologies h100"
        self.assertIn("verl cannot divide", screen(job, "--gpus", "4,5", "--deadline", "1d", "--verbose"))


class Verdicts(unittest.TestCase):
    def test_a_run_that_matches_its_prediction_learns_of_a_much_faster_plan(self) -> None:
        job = {**MOE, "model": "llama3.2-1b", "plan": {"tp": 8, "recompute": "full"}}
        step = answer("predict", job)["expected_step_time_s"]
        for command in ("predict", "validate"):
            self.assertRegex(screen(command, job, "--measured", f"{step}s"), "^As predicted.* faster plan ")
        faster, = answer("predict", job, "--measured", f"{step}s")["verdicts"][0]["remedies"]
        self.assertLess(answer("predict", job, *options(faster))["expected_step_time_s"], step / 1.5)

    def test_a_run_that_ran_out_of_memory_gets_remedies(self) -> None:
        job = "predict --model qwen2.5-14b --topology a100 --gpus 1 --lora --mbs 4 --seq-len 4k"
        job += " --set training.loss=plain"
        remedies = answer(job, "--measured", "oom")["verdicts"][0]["remedies"]
        self.assertTrue(remedies)
        for remedy in remedies:
            self.assertLess(answer(job, *options(remedy))["peak_memory_bytes"], 0.9 * answer(job)["peak_memory_bytes"])

    def test_advice_needs_less_memory_than_a_run_that_ran_out_of_it(self) -> None:
        job = {"model": "qwen2.5-1.5b", "topology": "h100", "num_gpus": 8, "stack": "transformers",
               "plan": {"dp": 8, "micro_batch_size": 2, "recompute": "full", "overlap_grad_reduce": True},
               "training": {"global_batch_size": 16, "seq_len": 2048}}
        failed = {**job, "measured": {"out_of_memory": True}}
        # The failure corrects the peak of every plan.
        blind_limit, limit = (0.86 * answer("memory", one)["peak_memory_bytes"] for one in (job, failed))
        with tempfile.TemporaryDirectory() as folder:
            def chosen_memory(scenario: Json, flags: str) -> int:
                self.assertEqual(run("search", scenario, *flags.split(), "-o", f"{folder}/best.json").returncode, 0)
                return int(answer(f"predict {folder}/best.json")["peak_memory_bytes"])

            for flags in ("", "--gpus 4", "--topologies h100,a100 --gpus 8 --tokens 1B",
                          "--set measured=null --measured oom"):
                self.assertLess(chosen_memory(failed, flags), limit, flags)
            self.assertGreater(chosen_memory(failed, "--set measured=null"), blind_limit)
        self.assertNotIn("left out", screen("search --measured oom --effort 0.02", job))
        self.assertIn("faster plan", screen("predict --mbs 1 --measured 0.3s", job))
        self.assertNotIn("faster plan", screen("predict --mbs 1 --measured 0.3s", failed))


if __name__ == "__main__":
    unittest.main()
