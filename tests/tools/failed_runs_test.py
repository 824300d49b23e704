"""A run that ran out of memory bounds every answer, and a cause that a file states leads its answer.

All logs are made up. STEPCAST_BINARY is the program under test.
"""
import json
import unittest

from verdict_test import JOB, Case, loop_log

OOM = "torch.OutOfMemoryError: CUDA out of memory.\n"
FAILED = {**JOB, "measured": {"out_of_memory": True}}


def traceback(*functions: str, error: str = OOM) -> str:
    frames = "".join(f'[rank3]:   File "/x/train.py", line 7, in {name}\n[rank3]:     call()\n' for name in functions)
    return f"[rank3]: Traceback (most recent call last):\n{frames}[rank3]: {error}"


class FailedRuns(Case):
    def fit_of(self, line: str) -> str:
        return str(self.answer(f"memory {line}")["fit"])

    def test_a_failure_is_saved(self) -> None:
        self.write("run.log", loop_log(30 * [self.time]) + OOM)
        self.write("failed.json", FAILED)
        for line in "job.json --measured oom", "job.json --measured run.log", "failed.json":
            self.stepcast(f"predict {line} -o saved.json --freeze frozen.json", 4 * (line == "failed.json"))
            for name in "saved.json", "frozen.json":
                memory = self.answer(f"memory {name}")
                self.assertEqual((memory["fit"], len(memory["measured_runs"])), ("does not fit", 1), line)
                self.assertGreater(memory["out_of_memory_chance"], 0.9)
                (self.folder / name).rename(self.folder / "last.json")
        self.stepcast("predict job.json --measured run.log -o saved.json")
        self.assertIn("ran out of memory", " ".join(self.stepcast("predict saved.json", 4).stderr.split()))
        self.assertEqual(self.fit_of("saved.json --set stack.measured_runs=null"), "fits")

    def test_it_bounds_other_plans_and_gpus_but_no_other_model(self) -> None:
        self.write("failed.json", FAILED)
        for flags, fit in (("--mbs 2", "does not fit"), ("--tp 4", "fits"), ("--topology b200", "fits"),
                           ("--model qwen3-1.7b", "fits"), ("--set measured=null", "fits"), ("--lora", "fits"),
                           ("--stack megatron-core", "does not fit")):
            self.assertEqual(self.fit_of(f"failed.json {flags}"), fit, flags)

    def test_a_shared_or_smaller_gpu_bounds_nothing(self) -> None:
        message = ("CUDA out of memory. Tried to allocate 96.00 MiB. GPU 0 has a total capacity of {} GiB of which "
                   "86.00 MiB is free. {}Of the allocated memory {} GiB is allocated by PyTorch, and 14.00 MiB is "
                   "reserved by PyTorch but unallocated.\n")
        own = "Including non-PyTorch memory, this process has {} GiB memory in use. "
        for sizes, cause, fit in (((79.1, "", 1.2), "shared_gpu", "fits"), ((39.4, "", 38), "shared_gpu", "fits"),
                                  ((79.1, own.format(14), 12), "shared_gpu", "fits"),
                                  ((79.1, own.format(79), 55), "backward", "does not fit"),
                                  ((79.1, "Process 7 has 79 GiB memory in use. ", 55), "backward", "does not fit"),
                                  ((79.1, "", 76), "backward", "does not fit")):
            self.write("run.log", traceback("backward", error=message.format(*sizes)))
            verdict = self.verdict("predict job.json --measured run.log -o saved.json")
            self.assertEqual((verdict["stated_causes"][0]["code"], self.fit_of("saved.json")), (cause, fit), sizes)

    def test_a_failure_outside_a_step_is_saved_without_a_bound(self) -> None:
        self.write("run.log", loop_log(30 * [self.time]) + traceback("validation_step"))
        self.stepcast("predict job.json --measured run.log -o saved.json")
        for job in "saved.json", "job.json --measured run.log":
            self.assertRegex(" ".join(self.stepcast(f"memory {job}").stdout.split()), "but its run ran out of memory")
        saved = self.answer("predict saved.json")
        self.assertEqual(saved["reserved_memory_bytes"], self.blind["reserved_memory_bytes"])
        self.assertTrue(saved["verdicts"][0]["memory"]["out_of_memory"])
        self.assertEqual(saved["verdicts"][0]["causes"], [])

    def test_a_stated_run_is_judged_beside_another_stored_one(self) -> None:
        self.stepcast(f"predict job.json --measured {self.time}s -o saved.json")
        self.assertTrue(self.verdict(f"predict saved.json --set measured.step_time={1.05 * self.time}s")["inside"])

    def test_jobs_rejects_a_scenario_that_states_a_failure(self) -> None:
        self.write("failed.json", FAILED)
        self.assertIn("does not fit", self.stepcast("jobs failed.json job.json", 4).stderr)

    def test_tune_and_a_study_avoid_the_failed_plan(self) -> None:
        self.write("failed.json", FAILED)
        self.assertRegex(self.stepcast("tune failed.json --vary plan.tp=1,4").stdout, "^Choose plan.tp=4")
        self.write("study.json", {"scenario": "./failed.json", "vary": {"training.seq_len": [4096]}})
        row = self.answer("search study.json --effort 0.02 --workers 1")["answers"][0]["answer"]
        self.assertLess(row["peak_memory_bytes"], 0.86 * self.answer("memory failed.json")["peak_memory_bytes"])

    def test_only_a_later_run_of_the_same_job_cancels_it(self) -> None:
        timed = f"--measured {self.time}s"
        self.assertEqual(self.fit_of(f"job.json --measured oom {timed}"), "does not fit")
        self.stepcast("predict job.json --measured oom -o saved.json")
        self.stepcast(f"predict saved.json --tp 4 {timed} -o other.json")
        self.assertEqual(self.fit_of("other.json --tp 1"), "does not fit")
        self.stepcast(f"predict saved.json {timed} -o mended.json --fail-if slower")
        self.assertEqual(self.fit_of("mended.json"), "fits")
        self.assertEqual(self.fit_of("mended.json --measured oom"), "does not fit")
        self.write("failed.json", FAILED)
        self.assertEqual(self.fit_of(f"failed.json {timed}"), "fits")

    def test_a_fitted_stack_keeps_it_and_a_fit_needs_a_plausible_run(self) -> None:
        self.write("failed.json", FAILED)
        self.write("good.json", {**JOB, "plan": {"tp": 4}, "measured": {"step_time": f"{1.3 * self.time}s"}})
        self.stepcast("fit good.json failed.json -o mine.json")
        self.assertEqual(self.fit_of("job.json --stack ./mine.json"), "does not fit")
        self.write("wrong.json", {**JOB, "measured": {"step_time": f"{1000 * self.time}s"}})
        self.assertIn("check the unit", " ".join(self.stepcast("fit wrong.json", 6).stderr.split()))


class StatedCauses(Case):
    def first_cause(self, line: str) -> str:
        return str(self.verdict(f"predict job.json --measured {line}")["causes"][0]["code"])

    def test_the_phase_of_a_traceback_is_the_cause(self) -> None:
        for functions, code, fit in ((("_maybe_log_save_evaluate", "evaluate", "cross_entropy"), "evaluation", "fits"),
                                     (("_maybe_log_save_evaluate", "_save_checkpoint"), "saving", "fits"),
                                     (("Trainer.evaluate(self)",), "evaluation", "fits"),
                                     (("__init__", "_sync_module_states"), "shared_gpu", "fits"),
                                     (("train", "step", "_init_group"), "optimizer_state", "does not fit"),
                                     (("compute_loss", "ForCausalLMLoss"), "loss", "does not fit"),
                                     (("train", "backward"), "backward", "does not fit")):
            self.write("run.log", loop_log(30 * [self.time]) + traceback(*functions))
            answer = self.answer("predict job.json --measured run.log")
            self.assertEqual((answer["verdicts"][0]["causes"][0]["code"], answer["fit"]), (code, fit))

    def test_a_large_unused_cache_shows_fragmentation(self) -> None:
        message = ("CUDA out of memory. Tried to allocate {} GiB. GPU 0 has a total capacity of 79.1 GiB of which "
                   "1.2 GiB is free. Of the allocated memory 57.9 GiB is allocated by PyTorch, and 17.6 GiB is "
                   "reserved by PyTorch but unallocated.\n")
        for request, code in (2.3, "memory_pressure"), (30, "backward"):
            self.write("run.log", traceback("backward", error=message.format(request)))
            self.assertEqual(self.first_cause("run.log"), code)

    def test_a_launcher_reports_a_killed_process(self) -> None:
        for line in ("E0108 api.py:874] failed (exitcode: -9) local_rank: 0 (pid: 71) of binary: python",
                     "[ERROR] [launch.py:322:sigkill_handler] ['python', 'train.py'] exits with return code = -9"):
            self.write("run.log", loop_log(30 * [self.time]) + line + "\n")
            self.assertEqual(self.first_cause("run.log"), "killed")
            timeout = "Watchdog caught collective operation timeout\n"
            self.write("run.log", loop_log(30 * [self.time]) + timeout + line + "\n")
            self.assertEqual(self.first_cause("run.log"), "collective_timeout")

    def test_interleaved_tracebacks_give_the_phase(self) -> None:
        lines = traceback("train", "evaluation_loop", "forward").splitlines(keepends=True)
        ahead, late = ([f"[rank{rank}]: {line}" for line in lines] for rank in range(2))
        self.write("run.log", "".join(ahead[:-1] + late[:1] + ahead[-1:] + late[1:2]))
        self.assertEqual(self.first_cause("run.log"), "evaluation")

    def test_any_exception_ends_its_traceback(self) -> None:
        self.write("run.log", traceback("from_pretrained", error="StopIteration\n") + traceback("train", "backward"))
        self.assertEqual(self.first_cause("run.log"), "backward")

    def test_an_earlier_traceback_gives_no_phase(self) -> None:
        self.write("run.log", traceback("from_pretrained", error="OSError: busy\n") +
                   loop_log(30 * [self.time]) + traceback("train", "forward"))
        self.assertEqual(self.verdict("predict job.json --measured run.log")["stated_causes"], [])

    def test_a_lack_of_host_memory_bounds_no_gpu(self) -> None:
        killed = "slurmstepd: error: Detected 1 oom_kill event in StepId=1.0\n"
        self.write("run.log", loop_log(30 * [self.time]) + killed)
        self.assertEqual(self.first_cause("run.log"), "host_memory")
        self.stepcast("predict job.json --measured run.log -o saved.json")
        self.assertEqual(self.answer("memory saved.json")["fit"], "may fit")
        saved = self.answer("predict saved.json")
        self.assertEqual(saved["reserved_memory_bytes"], self.blind["reserved_memory_bytes"])
        self.write("run.log", killed.replace("oom_kill event", "oom-kill event(s)"))
        self.assertEqual(self.first_cause("run.log"), "host_memory")

    def test_a_message_leads_the_answer_without_the_rest_of_its_line(self) -> None:
        message = "token=hunter2 [WARNING] 3 pytorch allocator cache flushes since last step. secret\n"
        self.write("run.log", message + loop_log(30 * [1.3 * self.time]))
        text = self.stepcast("predict job.json --measured run.log --verbose").stdout
        self.assertRegex(" ".join(text.split("\n\n")[1].split()), r'^cause .*\(run.log:1: "pytorch allocator')
        self.assertNotRegex(text + json.dumps(self.answer("predict job.json --measured run.log")), "hunter2|secret")
        self.assertEqual(self.first_cause("run.log"), "memory_pressure")

    def test_a_message_must_be_news(self) -> None:
        disabled = "n0:1:1 [0] NCCL INFO NET/IB : GPU Direct RDMA Disabled for HCA 0 'mlx5_0'\n"
        used = "n0:1:1 [0] NCCL INFO Channel 00/0 : 0[0] -> 8[0] [send] via NET/IB/1/GDRDMA\n"
        for head, slowdown, flags, count in ((disabled, 1.3, "", 1), (disabled + used, 1.3, "", 0),
                                             (disabled, 1, "", 0), (disabled, 3, "--gpus 8", 0)):
            self.write("run.log", head + loop_log(30 * [slowdown * self.time]))
            verdict = self.verdict(f"predict job.json {flags} --measured run.log")
            self.assertEqual(len(verdict.get("stated_causes", [])), count, (head, slowdown, flags))

    def test_sockets_are_one_cause_and_a_bootstrap_over_them_is_none(self) -> None:
        sockets = ("NCCL INFO Using network Socket\n"
                   "NCCL INFO NET/Socket : GPU Direct RDMA Disabled for HCA 0 'eth0'\n")
        healthy = ("NCCL INFO Bootstrap : Using eth0:10.0.0.2<0>\nNCCL INFO NET/Socket : Using [0]eth0:10.0.0.2<0>\n"
                   "NCCL INFO Using network IB\n")
        for head, slowdown, codes in (sockets, 2, ["tcp"]), (sockets, 1, []), (healthy, 2, []):
            self.write("run.log", head + loop_log(30 * [slowdown * self.time]))
            stated = self.verdict("predict job.json --measured run.log").get("stated_causes", [])
            self.assertEqual([cause["code"] for cause in stated], codes)

    def test_a_folder_is_the_same_as_its_files(self) -> None:
        self.write("run/steps.data", loop_log(30 * [1.3 * self.time]))
        self.write("run/nccl.log", "n0:1:1 [0] NCCL INFO Using network Socket\n")
        self.write("run/gpus.csv", "index, utilization.gpu [%]\n" + 5 * "0, 97 %\n")
        named = self.verdict("predict job.json --measured run/gpus.csv --measured run/nccl.log "
                             "--measured run/steps.data")
        self.assertEqual(named["causes"][0]["code"], "tcp")
        self.assertEqual(self.verdict("predict job.json --measured run"), named)


class OrdinaryLogs(Case):
    def test_they_are_read_without_a_warning(self) -> None:
        self.write("units.csv", "step,loss,step_time\n-,,ms\n" + "".join(f"{i},3.1,400\n" for i in range(1, 31)))
        self.write("sawtooth.log", "".join(f"step {i}/300, loss 3.1, {385 + i % 30} ms/step\n" for i in range(1, 301)))
        for name in "units.csv", "sawtooth.log":
            answer = self.answer(f"predict job.json --measured {name} --measured-as steps")
            self.assertAlmostEqual(answer["verdicts"][0]["time"]["measured_s"], 0.4, delta=0.002)
            self.assertEqual(answer["warnings"], [])

    def test_a_counter_is_asked_about_only_if_its_other_reading_is_likelier(self) -> None:
        # The job accumulates two microbatches.
        line = "predict job.json --mbs 2 --measured run.log"
        time = self.answer("predict job.json --mbs 2")["expected_step_time_s"]
        for share, code in (1, 0), (3, 0), (0.5, 3):
            self.write("run.log", loop_log(30 * [share * time], "step"))
            self.assertEqual("it is as predicted: --measured-as microbatches" in self.stepcast(line, code).stderr,
                             code == 3)
        self.assertEqual(self.verdict(f"{line} --measured-as microbatches")["time"]["outcome"], "inside")


if __name__ == "__main__":
    unittest.main()
