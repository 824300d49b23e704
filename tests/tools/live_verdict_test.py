"""`live` gives the verdict that `predict --measured` gives. No test depends on how fast this machine is."""
import json
import os
import pathlib
import re
import statistics
import subprocess
import tempfile
import unittest
from typing import Any

SCENARIOS = pathlib.Path(__file__).resolve().parents[2] / "scenarios"


def printed_times(answer: str) -> dict[int, float]:
    return {int(step): float(ms) / 1e3 for step, ms in re.findall(r"(?m)^step +(\d+) .* ([\d.]+) ms/step$", answer)}


class LiveVerdict(unittest.TestCase):
    def setUp(self) -> None:
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.folder = pathlib.Path(scratch.name)

    def stepcast(self, *arguments: str, code: int = 0) -> str:
        done = subprocess.run([os.environ["STEPCAST_BINARY"], *arguments], capture_output=True, text=True,
                              cwd=self.folder, env={**os.environ, "STEPCAST_CACHE_MIB": "1"})
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout

    def result(self, *arguments: str, code: int = 0) -> Any:
        return json.loads(self.stepcast(*arguments, "--json", code=code))

    def changed(self, name: str, **fields: Any) -> str:
        scenario = json.loads((SCENARIOS / f"{name}.json").read_text())
        (self.folder / "job.json").write_text(json.dumps({**scenario, **fields}))
        return "job.json"

    def test_has_the_figures_of_predict(self) -> None:
        for options in ["--steps", "5"], ["--compare", "--rounds", "2"]:
            verdict = self.result("live", "live-tiny-dp2", *options)["verdicts"][0]
            typed = self.result("predict", "live-tiny-dp2", "--measured", f"{verdict['time']['measured_s']}s")
            for key in "measured_s", "predicted_s", "low_s", "high_s", "ratio":  # A typed time keeps 7 digits.
                self.assertAlmostEqual(verdict["time"][key] / typed["verdicts"][0]["time"][key], 1, places=5)
            self.assertEqual(verdict["memory"]["ratio"], 1)

    def test_takes_the_job_flags_and_the_profile_of_predict(self) -> None:
        profile = json.loads((SCENARIOS.parent / "topologies/calibrations/cpu-core.json").read_text())
        profile["gemm"]["fp32"]["efficiency"] /= 10
        (self.folder / "slow.json").write_text(json.dumps(profile))
        job = "live-tiny-dp2 --tp 2 --dp 1 --profile slow.json".split()
        live = self.result("live", *job, "--steps", "3")["verdicts"][0]["time"]["predicted_s"]
        self.assertAlmostEqual(live, self.result("predict", *job)["expected_step_time_s"])
        self.assertGreater(live, 2 * self.result("predict", *job[:-2])["expected_step_time_s"])
        flags = "live --model tiny-llama --topology cpu-2 --seq-len 32 --precision fp32 --steps 3".split()
        self.assertIn("verdicts", self.result(*flags))
        self.stepcast(*flags, "--tokens", "1B", code=2)

    def test_splits_the_step_of_each_rank(self) -> None:
        result = self.result("live", "live-tiny-tp2", "--steps", "3")  # Only the third step is timed.
        self.assertEqual(len(result["rank_times"]), 2)
        for rank in result["rank_times"]:
            self.assertGreater(min(rank.values()), 0)
            self.assertAlmostEqual(sum(rank.values()), result["step_time_median_s"])
        alone = self.result("live", "live-tiny-1", "--steps", "3")["rank_times"][0]
        self.assertAlmostEqual(alone["communication_s"], 0)

    def test_text_and_page_lead_with_it_and_predict_reads_the_steps(self) -> None:
        answer = self.stepcast("live", "live-tiny-dp2", "--steps", "12", "--report", "page.html", "--tensorboard", "tb")
        headline = answer.splitlines()[0]
        self.assertIn(" per step, ", headline)
        page = (self.folder / "page.html").read_text().replace("\N{NO-BREAK SPACE}", " ")
        self.assertEqual(re.findall("<h1>(.*)</h1>", page), [headline])
        self.assertIn("time per step", page)
        (self.folder / "live.log").write_text(answer)
        times = printed_times(answer)
        self.assertEqual(list(times), list(range(3, 13)))
        for log in "live.log", "tb":
            read = self.result("predict", "live-tiny-dp2", "--measured", log)["verdicts"][0]["time"]["measured_s"]
            self.assertTrue(min(times.values()) - 1e-5 <= read <= max(times.values()) + 1e-5, (log, read, times))

    def test_weighs_the_kinds_of_steps_by_their_share_of_the_period(self) -> None:
        answer = self.stepcast("live", "live-tiny-diloco-dp2", "--steps", "6")
        times = printed_times(answer)
        # The period is five steps. Step 5 exchanges the changes, and step 6 saves the weights for the next period.
        expected = (times.pop(5) + times.pop(6) + 3 * statistics.median(times.values())) / 5
        number, unit = re.findall(r"([\d.,]+) (m?s) per step", answer)[0]
        self.assertAlmostEqual(float(number.replace(",", "")) / {"s": 1, "ms": 1e3}[unit], expected,
                               delta=0.006 * expected)

    def test_the_mfu_counts_the_steps_that_synchronize(self) -> None:
        result = self.result("live", "live-tiny-diloco-dp2", "--seq-len", "8", "--steps", "6")
        self.assertAlmostEqual(result["model_flops_per_s"] * result["verdicts"][0]["time"]["measured_s"]
                               / result["model_flops_per_step"], 1, delta=1e-9)

    def test_fail_if_sets_the_exit_code(self) -> None:
        stack = json.loads((SCENARIOS / "stacks/stepcast-live.json").read_text())
        stack["costs"]["per_step"] = "50 s"
        live = ["live", self.changed("live-tiny-1", stack=stack), "--steps", "3", "--fail-if"]
        self.stepcast(*live, "slower")
        self.assertEqual(self.result(*live, "faster", code=8)["verdicts"][0]["no_fault"]["code"], "model")
        self.assertEqual(self.stepcast(*live, "faster", "--tolerance", "5", code=2), "")

    def test_a_run_that_the_scenario_does_not_predict_never_passes(self) -> None:
        def reason(*arguments: str, code: int = 2) -> str:
            return str(self.result("live", *arguments, "--fail-if", "slower", code=code)["no_verdict"])

        self.assertIn("increase --steps", reason("live-tiny-1", "--steps", "2"))
        self.assertIn("not every kind", reason("live-tiny-diloco-dp2", "--steps", "3"))
        self.assertIn("ended early", reason("live-tiny-1", "--learning-rate", "1e30", code=7))
        for_gpus = self.changed("live-tiny-1", topology="dgx-h100")
        self.assertIn("H100", reason(for_gpus, "--steps", "3", "--device", "cpu"))


if __name__ == "__main__":
    unittest.main()
