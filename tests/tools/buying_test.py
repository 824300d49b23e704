"""Tests `stepcast search --deadline` and `--budget` through the command line.

STEPCAST_QUESTIONS=10 compares all questions of GRID_QUESTIONS with their exhaustive grids, which takes minutes.
"""
import csv
import json
import os
import pathlib
import re
import shlex
import subprocess
import tempfile
import unittest
from typing import Any

PROGRAM = os.environ["STEPCAST_BINARY"]
LORA = "--model llama3.2-1b --lora --samples 2000000 --seq-len 512"
SMALL = "--model llama3.2-1b --tokens 10B"
# The offers of these tests have their own prices, so that the shipped ones can change.
OFFERS = "name,topology,term,price_per_gpu_hour,min_hours,max_gpus,valid_on,source\n"
THREE = ["a100,dgx-a100-80g,on_demand,1.5,,64", "h100,dgx-h100,on_demand,2.8,,64", "b200,dgx-b200,on_demand,5.5,,64"]
GRID_QUESTIONS = [
    (LORA + " --deadline 3h", THREE),
    ("--model llama3.2-1b --tokens 5e10 --deadline 3d", ["h100,dgx-h100,reserved,2,72,32"]),
    ("--model llama3-8b --samples 200000 --mean-length 600 --deadline 2h", THREE),
    ("--model qwen3-32b --qlora --samples 50000 --mean-length 800 --deadline 2d", THREE),
    ("--model llama3-8b --dpo --lora --samples 60000 --mean-length 500 --deadline 1h", THREE),
    ("--model llama3-8b --tokens 1e11 --deadline 10d", THREE),
    ("--model llama3-8b --tokens 2e10 --deadline 1y --stack torchtitan", THREE),
    ("--model qwen3-32b --tokens 5e10 --global-batch-size 240 --deadline 20d", THREE),
    ("--model llama3.2-1b --tokens 1e11 --deadline 2d --budget 5000", THREE),
    ("--model qwen3-30b-a3b --tokens 1e11 --deadline 12d", THREE),
]


class Buying(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def stepcast(self, line: str, exit_code: int = 0) -> "subprocess.CompletedProcess[str]":
        run = subprocess.run([PROGRAM, *shlex.split(line)], capture_output=True, text=True, cwd=self.folder)
        self.assertEqual(run.returncode, exit_code, run.stderr + run.stdout[:600])
        return run

    def search(self, line: str, exit_code: int = 0) -> Any:
        return json.loads(self.stepcast(f"search {line} --json", exit_code).stdout)

    def offers(self, rows: list[str]) -> str:
        (self.folder / "offers.csv").write_text(OFFERS + "".join(row + ",2026-06-01,example\n" for row in rows))
        return " --offers offers.csv"

    def test_no_choice_of_an_exhaustive_grid_is_cheaper(self) -> None:
        for question, rows in GRID_QUESTIONS[:int(os.environ.get("STEPCAST_QUESTIONS", 2))]:
            with self.subTest(question):
                line = question + " --allowance 0" + self.offers(rows)
                counts = [*range(1, 8), *range(8, int(rows[0].split(",")[-1]) + 1, 8)]
                found = self.search(line)
                ours = found["recommendation"]
                best = self.search(line + " --gpus " + ",".join(map(str, counts)))["recommendation"]
                ratio = ours["score_usd"] / best["score_usd"]
                print(f"{ratio:.3f}", *(f"{c['num_gpus']} {c['offer']}" for c in (ours, best)), question, flush=True)
                self.assertLessEqual(ratio, 1 + found["margin"])
                self.assertLessEqual(ours["run"]["time_at_confidence_s"], 86400 * found["deadline_days"])

    def test_a_question_about_the_choice_alone_finds_nothing_better(self) -> None:
        line = "--model qwen3-30b-a3b --tokens 1T --deadline 30d --global-batch-size 1024 --topologies dgx-h200"
        wide = self.search(line)["recommendation"]
        narrow = self.search(f"{line} --gpus {wide['num_gpus']}")["recommendation"]
        self.assertLessEqual(wide["score_usd"], narrow["score_usd"] * 1.0001)

    def test_no_row_is_slower_than_the_scenarios_own_plan(self) -> None:
        job = "--model qwen3-30b-a3b --topology dgx-h200 --gpus 64 --global-batch-size 512 --tokens 100B"
        best = self.search(f"{job} -o best.json")["plans"][0]["expected_step_time_s"]
        rows = self.search("best.json --topologies dgx-h200,dgx-h100 --effort 0.01")["plans"]
        own = next(row for row in rows if row["topology"] == "dgx-h200")
        self.assertLessEqual(own["expected_step_time_s"], best * 1.0001)

    def test_predict_confirms_the_saved_choice(self) -> None:
        line = LORA + self.offers(THREE) + " --deadline 3h --confidence 95 --allowance 0 -o best.json"
        answer = self.search(line)
        choice = answer["recommendation"]
        step = json.loads(self.stepcast("predict best.json --json").stdout)
        self.assertEqual(step["num_gpus"], choice["num_gpus"])
        self.assertGreater(answer["purchase"]["capital_usd"], 50_000)
        run = choice["run"]
        for key in "time_s", "setup_s", "steps", "expected_cost_usd":
            self.assertAlmostEqual(step["run"][key] / run[key], 1, places=5, msg=key)
        for key in "expected_step_time_s", "expected_tokens_per_s", "expected_mfu", "expected_cost_per_step_usd":
            self.assertAlmostEqual(step[key] / choice[key], 1, places=5, msg=key)
        # The 95th percentile is the end of the step's 90 % interval, since this run hardly ever fails.
        self.assertEqual(run["time_at_confidence_s"], run["time_high_s"])
        self.assertAlmostEqual((run["time_high_s"] - run["setup_s"]) / (run["time_s"] - run["setup_s"]),
                               step["step_time_high_s"] / step["expected_step_time_s"], places=2)

    def test_the_probability_at_the_end_of_the_range_is_the_confidence(self) -> None:
        line = LORA + " --topology dgx-h100 --gpus 4"
        days = self.search(line + " --deadline 9d")["recommendation"]["run"]["time_at_confidence_s"] / 86400
        answer = self.search(f"{line} --deadline {days}d --confidence 99", 4)
        self.assertIsNone(answer["recommendation"])
        self.assertAlmostEqual(answer["closest"]["probability"], 0.9, places=4)
        self.assertEqual(answer["closest"]["reason"], "risks the deadline")

    def test_failures_lengthen_and_widen_the_range(self) -> None:
        line = LORA + " --topology h100 --gpus 8 --deadline 9d --setup-time 0 --set run.restart=2h --set run.failures="
        calm, failing = (self.search(line + rate)["recommendation"]["run"] for rate in ("0", "4"))
        # A failure every 6 hours with restarts of 2 hours lengthens a run by exp(1/3) = 1.4.
        self.assertGreater(failing["time_s"], 1.39 * calm["time_s"])
        self.assertGreater(failing["time_p90_s"] / failing["time_s"], 1.1 * calm["time_p90_s"] / calm["time_s"])

    def test_a_budget_alone_buys_speed_only_if_time_has_a_value(self) -> None:
        line = SMALL + " --topologies dgx-h100 --price 3"
        usual, limited, hurried = (self.search(line + flags)["recommendation"] for flags in (
            "", " --budget 1M --csv rows.csv", " --budget 1M --value-per-day 10k"))
        self.assertEqual(limited["score_usd"], usual["score_usd"])
        self.assertLess(hurried["run"]["time_s"], limited["run"]["time_s"])
        self.assertLess(hurried["budget_for_usd"], hurried["score_usd"])
        first = next(csv.DictReader((self.folder / "rows.csv").read_text().splitlines()))
        for key in "expected_step_time_s", "budget_for_usd", "score_usd":
            self.assertAlmostEqual(float(first[key]) / limited[key], 1, places=5, msg=key)
        self.assertEqual(self.search(line + " --budget 1", 4)["closest"]["reason"], "exceeds the budget")

    def test_the_default_answer_is_short_and_has_the_cheapest_row(self) -> None:
        for line in ("--model smollm2-360m --tokens 100B --budget 2000",
                     SMALL + " --topologies h100 --budget 1M --value-per-day 10k",
                     "--model qwen3-0.6b --samples 640 --global-batch-size 64 --topologies mi300x --gpus 1"):
            text = self.stepcast(f"search {line} --today 2030-01-01").stdout
            lead, table, footer = text.split("\n\n")
            self.assertLessEqual(len(f"{lead} {footer}".split()), 120, text)
            self.assertNotIn("score", text)
            rows = [row for row in self.search(line)["plans"] if "refused" not in row]
            cheapest = min(rows, key=lambda row: (row["run"]["expected_cost_usd"], row["run"]["time_s"]))
            self.assertIn(cheapest["label"], table)
        self.assertRegex(lead, r"(?s)master weights.*days old.*--verbose has \d more cautions")

    def test_the_caveats_of_each_row_are_notes_and_only_those_of_the_first_are_in_the_short_text(self) -> None:
        line = f"{SMALL} --gpus 8 --topologies h100,mi325x --price 2,9 --today 2026-06-01"
        answer = self.search(line + " --csv rows.csv --report page.html")
        notes = {note["code"]: note for note in answer["coded_notes"]}
        rows = list(csv.DictReader((self.folder / "rows.csv").read_text().splitlines()))
        short, verbose = (" ".join(self.stepcast(f"search {line} {more}").stdout.split()) for more in ("", "--verbose"))
        self.assertEqual(answer["recommendation"]["warnings"], [])
        for code in "needs_rocm", "few_runs":
            text = notes[code]["text"].removeprefix("row 2: ")
            self.assertEqual(notes[code]["rows"], ["row 2"])
            self.assertIn("row 2: " + text, answer["warnings"])
            self.assertIn(text, answer["plans"][1]["warnings"])
            self.assertEqual([text in row["warnings"] for row in rows], [False, True])
            self.assertIn(text, (self.folder / "page.html").read_text())
            self.assertEqual((text in short, text in verbose), (False, True))

    def test_only_the_deadline_that_applies_is_noted(self) -> None:
        line = f"search {SMALL} {self.offers(['h100,dgx-h100,on_demand,2.8,,2'])} --budget "
        for budget, exit_code, deadline in ("1M", 0, "90d"), ("1", 4, "365d"):
            notes = self.stepcast(line + budget, exit_code).stderr
            self.assertEqual(re.findall(r"--deadline (\w+)", notes), [deadline])

    def test_a_hurried_rl_purchase_has_the_cheapest_row(self) -> None:
        line = "--model qwen3-0.6b --rl --rl-steps 200 --topologies h100 --deadline 60d --value-per-day "
        rows = self.search(line + "2k")["plans"]
        cheapest = self.search(line + "0")["recommendation"]
        self.assertGreater(rows[0]["run"]["expected_cost_usd"], 1.1 * cheapest["run"]["expected_cost_usd"])
        self.assertEqual(min(row["run"]["expected_cost_usd"] for row in rows), cheapest["run"]["expected_cost_usd"])

    def test_a_rented_network_has_one_price_per_gpu_hour_in_a_purchase_and_its_prediction(self) -> None:
        (self.folder / "t.json").write_text(json.dumps(
            {"name": "t", "like": "dgx-h100", "network_hardware": {"price_per_switch_hour": "2 USD/h"}}))
        shares = []
        for gpus in 8, 64:
            row = self.search(f"{SMALL} --topologies t.json --gpus {gpus} --effort 0.02 -o s{gpus}.json")["plans"][0]
            run = json.loads(self.stepcast(f"predict s{gpus}.json --json").stdout)["run"]
            self.assertAlmostEqual((run["rent_usd"] + run["network_usd"]) / row["run"]["expected_cost_usd"], 1, 5)
            shares.append(run["network_usd"] / run["rent_usd"])
        self.assertAlmostEqual(shares[0] / shares[1], 1, places=5)

    def test_an_implausible_price_gets_one_warning_wherever_it_is_stated(self) -> None:
        job = "--model smollm2-135m --tokens 1B --gpus 1"
        (self.folder / "q.csv").write_text("GPU,Price per GPU hour,Term\nH100,210,on demand\n")
        (self.folder / "t.json").write_text('{"name": "t", "like": "dgx-h100", "price_per_gpu_hour": "210 USD/h"}')
        answer = self.stepcast(f"search {job} --offers q.csv --effort 0.02 -o s.json").stdout
        self.assertIn("Check 1 warning about your quotes.", answer)
        for line in ("check q.csv", "check t.json", "check s.json", "predict s.json", "predict s.json --price 210",
                     f"predict {job} --topology h100 --set prices.price_per_gpu_hour=210USD/h"):
            run = self.stepcast(line)
            self.assertEqual(" ".join((run.stdout + run.stderr).split()).count("decimal mark"), 1, line)

    def test_a_sheet_that_may_mislead_needs_its_columns_declared(self) -> None:
        for sheet, mapping in (("gpu,price\nH100,2.5\nH200,0.03\n", "price=price"),
                               ("gpu,instance,price\nH100,p5.48xlarge,19.5\n", "price=price:instance-hour"),
                               ("gpu,instance,price\nL4,g6.48xlarge,2.1\n", "price=price:")):
            (self.folder / "q.csv").write_text(sheet)
            refusal = self.stepcast("check q.csv", 3)
            self.assertIn(mapping, refusal.stdout + refusal.stderr)
            self.stepcast("check q.csv --columns gpu=gpu,price=price:gpu-hour")

    def test_a_long_answer_keeps_the_caution_about_quotes(self) -> None:
        name = "a vendor with a long name " * 10
        (self.folder / "q.csv").write_text(f"Vendor,GPU,Price,Term\na,MI300X,3,1 year\n{name},MI300X,2,\n")
        answer = self.stepcast("search --model qwen3-0.6b --samples 640 --global-batch-size 64 --gpus 1 "
                               "--offers q.csv --effort 0.02").stdout
        self.assertIn("Check 1 warning about your quotes.", answer)

    def test_the_winner_changes_at_the_break_even_prices(self) -> None:
        line = SMALL + " --deadline 12h --topologies h100,b200 --price "
        first = self.search(line + "3,4")["plans"]
        for index, topology in enumerate(["dgx-h100", "dgx-b200"]):
            even = next(plan for plan in first if plan["topology"] == topology)["even_at_usd_per_gpu_hour"]
            for factor in 0.98, 1.02:
                prices = ["3", "4"]
                prices[index] = str(even * factor)
                winner = self.search(line + ",".join(prices))["recommendation"]["topology"]
                self.assertEqual(winner == topology, factor < 1, prices)

    def test_a_cluster_has_the_same_choice_alone_and_among_others(self) -> None:
        alone, among = (self.search(f"{SMALL} --deadline 12h --topologies {names}")["plans"]
                        for names in ("h100", "b200,h100"))
        h100 = next(plan for plan in among if plan["topology"] == "dgx-h100")
        self.assertEqual((h100["num_gpus"], h100["run"]), (alone[0]["num_gpus"], alone[0]["run"]))

    def test_predict_gives_a_saved_row_the_bill_of_its_terms(self) -> None:
        common = {"name": "x", "topology": "dgx-h100", "price_per_gpu_hour": "2 USD/h",
                  "valid_on": "2026-06-01", "source": "x"}
        for number, terms in enumerate([{"term": "reserved", "months": 1, "gpus": 16, "upfront_per_gpu": "100 USD"},
                                        {"term": "spot", "interruptions_per_node_day": 6, "wait": "20 min"},
                                        {"term": "block", "egress_price": "0.09 USD/GB"},
                                        {"term": "on_demand", "rented_in": 8}]):
            (self.folder / "offer.json").write_text(json.dumps({**common, **terms}))
            row = self.search(f"{SMALL} --gpus 4 --offers offer.json -o {number}.json")["recommendation"]
            run = json.loads(self.stepcast(f"predict {number}.json --json").stdout)["run"]
            self.assertAlmostEqual(run["rent_usd"] / row["run"]["expected_cost_usd"], 1, places=5, msg=terms)
            self.assertAlmostEqual(run["time_s"] / row["run"]["time_s"], 1, places=5, msg=terms)
            if number == 0:
                self.assertAlmostEqual(row["run"]["expected_cost_usd"], 16 * (730 * 2 + 100))
        self.assertIn("billed for 30.4 days", " ".join(self.stepcast("predict 0.json").stdout.split()))
        moved = self.stepcast("predict 0.json --topology h200")
        self.assertIn("left out: the scenario's rent", moved.stderr)
        self.assertNotRegex(moved.stdout, "2.00 USD|pays")

    def test_a_sheet_bills_whole_instances_and_keeps_its_limit(self) -> None:
        (self.folder / "sheet.csv").write_text("GPU,Rate,Billing,Max. available\n"
                                               "p5.48xlarge,40,per node per hour,16 GPUs\n")
        columns = "--columns gpu=GPU,price=Rate,unit=Billing,max_gpus=Max_available"
        rows = self.search(f"{SMALL} --offers sheet.csv {columns} --gpus 4,32")["plans"]
        self.assertEqual([rows[0]["paid_gpus"], rows[0]["price_per_gpu_hour_usd"]], [8, 5])
        self.assertEqual(rows[1]["refused"], "has 16 GPUs at most")
        (self.folder / "sheet.csv").write_text("GPU,Price,Minimum GPUs,Available GPUs\nGB200,5,72 GPUs,144 GPUs\n")
        self.assertEqual(self.search(f"{SMALL} --offers sheet.csv --gpus 4")["recommendation"]["paid_gpus"], 72)

    def test_an_impossible_deadline_buys_no_useless_gpus(self) -> None:
        answer = self.search(SMALL + " --topology h100 --deadline 1h --setup-time 2h", 4)
        self.assertLessEqual(answer["closest"]["num_gpus"], 64)
        self.assertIn("The setup alone takes 2 h", " ".join(answer["warnings"]))

    def test_a_run_pays_for_its_setup_and_the_least_rental(self) -> None:
        line = "--model llama3.2-1b --tokens 1e8 --global-batch-size 128 --topology h100 --price 3 --deadline 1d"
        line += " --gpus "
        bare, set_up, usual = (self.search(line + flags)["recommendation"] for flags in (
            "16 --setup-time 0 --min-rental 0", "16 --setup-time 20min --min-rental 0", "16"))
        self.assertAlmostEqual(set_up["run"]["time_s"] - bare["run"]["time_s"], 1200, places=3)
        self.assertAlmostEqual(set_up["run"]["expected_cost_usd"] - bare["run"]["expected_cost_usd"], 16 * 3 / 3, 3)
        self.assertEqual((usual["run"]["setup_s"], usual["run"]["expected_cost_usd"]), (1800, 16 * 3))
        self.assertIn("such as", self.stepcast(f"search {line}8 --setup-time 5", 2).stderr)

    def test_whole_nodes_and_trays_are_billed(self) -> None:
        line = "--model llama3.2-1b --tokens 1e10 --global-batch-size 48 --deadline 9d"
        for cluster, gpus, paid in ("h100", 6, 6), ("h100", 12, 16), ("gb200", 2, 4):
            row = self.search(f"{line} --topology {cluster} --gpus {gpus}")["recommendation"]
            self.assertEqual(row["paid_gpus"], paid)

    def test_a_reader_can_recompute_the_ranking(self) -> None:
        for question in SMALL + " --deadline 2d", "--model llama3-8b --tokens 1T --deadline 90d":
            rows = [row for row in self.search(question + " --topologies h100")["plans"] if row["meets_limits"]]
            scores = [row["budget_for_usd"] + row["run"]["time_s"] / 86400 * max(24, row["budget_for_usd"] / 1000)
                      for row in rows]
            self.assertEqual(scores, sorted(scores))
            for row, score in zip(rows, scores):
                self.assertAlmostEqual(row["score_usd"] / score, 1, places=6)

    def test_hours_are_not_traded_for_cents(self) -> None:
        line = "--model llama3.2-1b --tokens 1B --topology rtx4090-8 --deadline 9d"
        usual, cheapest = (self.search(line + flags)["recommendation"] for flags in ("", " --value-per-day 0"))
        self.assertLess(usual["run"]["time_s"], cheapest["run"]["time_s"] / 2)
        self.assertLess(usual["run"]["expected_cost_usd"] - cheapest["run"]["expected_cost_usd"],
                        (cheapest["run"]["time_s"] - usual["run"]["time_s"]) / 3600)

    def test_a_size_that_is_not_rented_is_named(self) -> None:
        line = "--model llama3.2-1b --tokens 100B --deadline 2d --allowance 0"
        left_out = {cluster["topology"]: cluster for cluster in self.search(line)["left_out"]}
        self.assertEqual([left_out["a100-40g-8x200"][key] for key in ("reason", "rented_up_to")], ["too_few_rented", 8])
        self.assertIn("Left out: clusters of", self.stepcast(f"search {line} --verbose").stdout)
        self.assertIn("up to 8 GPUs", " ".join(self.search(line + " --topologies a100-40g-8x200")["warnings"]))

    def test_a_gpu_without_bf16_is_compared_and_saved_in_fp16(self) -> None:
        answer = self.search(LORA + " --gpus 1 --topologies h100,v100 --price 9,0.01 --value-per-day 0 -o best.json")
        self.assertEqual([row.get("settings") for row in answer["plans"]], [["training.precision=fp16"], None])
        step = json.loads(self.stepcast("predict best.json --json").stdout)
        self.assertAlmostEqual(step["expected_step_time_s"], answer["recommendation"]["expected_step_time_s"])

    def test_padding_is_removed_or_named_first(self) -> None:
        line = "--model qwen3-0.6b --lora --samples 500k --mean-length 200 --topology h100 --gpus 1 --deadline 9d"
        self.assertIn("training.batching=padding_free", self.search(line)["recommendation"]["settings"])
        padded = self.search(line + " --set training.batching=padded")
        self.assertNotIn("settings", padded["recommendation"])
        self.assertIn("training.batching=padding_free", padded["savings"][0])

    def test_weak_grounds_stand_beside_the_winner(self) -> None:
        line = "--model qwen3-0.6b --lora --samples 640 --global-batch-size 64 --topologies mi300x --gpus 1"
        codes = [note["code"] for note in self.search(line)["coded_notes"]]
        self.assertLessEqual({"stack_beyond_fit", "few_steps", "needs_rocm"}, set(codes))
        self.assertEqual(self.stepcast(f"search {line} --verbose").stdout.split("\n\n")[0].count("Warning: "), 2)

    def test_an_answer_without_a_choice_says_how_it_ranks_and_what_it_left_out(self) -> None:
        line = f"search {SMALL} --gpus 8,128 --deadline 1h" + self.offers([THREE[1]])
        self.assertIn("ranked by how close they come to the limits", self.stepcast(line + " --verbose", 4).stdout)
        self.assertIn("Not possible: h100 with 128 GPUs", self.stepcast(line, 4).stdout)

    def test_a_purchase_needs_its_whole_price_and_a_utilization(self) -> None:
        def answer(own: dict[str, float], limit: str) -> Any:
            common = {"topology": "dgx-h100", "valid_on": "2026-06-01", "source": "example", "max_gpus": 8}
            offers = [{"name": "rent", "term": "on_demand", "price_per_gpu_hour": "4 USD/h", **common},
                      {"name": "own", "term": "owned", "capital": "250000 USD", "years": 4, **common, **own}]
            (self.folder / "offers.json").write_text(json.dumps({"offers": offers}))
            return self.search(f"{SMALL} --offers offers.json {limit}")

        self.assertTrue(answer({"share_in_use": 0.9}, "--deadline 1d")["summary"].startswith("Buy 8"))
        for own, limit, reason in [({}, "--deadline 1d", "share_in_use"),
                                   ({"share_in_use": 0.9}, "--budget 9k", "purchase")]:
            found = answer(own, limit)
            self.assertEqual(found["recommendation"]["offer"], "rent")
            self.assertIn(reason, next(plan for plan in found["plans"] if plan["offer"] == "own")["reason"])

    def test_an_impossible_question_says_what_the_deadline_needs_and_the_budget_buys(self) -> None:
        line = SMALL + " --topology dgx-h100 --price 3 --deadline 12h --setup-time 0"
        needed = self.search(line)["recommendation"]
        answer = self.search(f"{line} --budget {needed['run']['cost_at_confidence_usd'] / 10}", 4)
        self.assertEqual(answer["closest"]["run"]["expected_cost_usd"], needed["run"]["expected_cost_usd"])
        self.assertRegex(answer["summary"], r"The deadline needs .* buys about 10 % of the run, or 1(\.0\d)? B tokens")
        # The least rental costs 24 h * 3 USD/h.
        line = SMALL + " --topology dgx-h100 --price 3 --gpus 1 --min-rental 24h --budget 70"
        self.assertNotIn("buys", self.search(line, 4)["summary"])

    def test_the_flags_of_a_saving_deliver_it(self) -> None:
        line = "--model qwen3-1.7b --lora --samples 200k --mean-length 300 --deadline 1d --topologies h100"
        line += " --set training.batching=padded"
        answer = self.search(line)
        self.assertLessEqual({"Packing", "Another GPU"}, {text.split(" saves")[0] for text in answer["savings"]})
        for text in answer["savings"]:
            percent, flags = re.findall(r"saves (\d+) %.* with (--[^,]*?)(?:, if .*)?\.$", text)[0]
            asked = line.replace("--topologies h100", "") if "--topologies" in flags else line
            asked = asked.replace(" --set training.batching=padded", "") if "--packing" in flags else asked
            cost = self.search(f"{asked} {flags} --value-per-day 0")["recommendation"]["run"]["expected_cost_usd"]
            self.assertLess(cost / answer["recommendation"]["run"]["expected_cost_usd"], 1.05 - int(percent) / 100,
                            text)

    def test_it_tells_a_limiting_batch_from_limited_hardware(self) -> None:
        line = LORA + " --deadline 1h --global-batch-size 8"
        answer = self.stepcast(f"search {line} --topology dgx-h100", 4).stdout
        self.assertIn("The batch size, not the hardware, limits the GPU count", answer)
        closest = self.search(LORA + " --deadline 1h" + self.offers(["few,dgx-h100,on_demand,3,,1"]), 4)["closest"]
        self.assertEqual(closest["reason"], "misses the deadline, limited by the GPUs on offer")

    def test_without_a_cluster_the_catalog_is_compared(self) -> None:
        answer = self.search(LORA + " --deadline 2026-06-03 --today 2026-06-01")
        self.assertEqual(answer["deadline_days"], 2)
        self.assertLessEqual({"dgx-h100", "dgx-b200", "mi355x-8x400", "rtx4090-8"},
                             {cluster["topology"] for cluster in answer["plans"] + answer["left_out"]})

    def test_the_default_batch_follows_the_tokens(self) -> None:
        # 0.58 x (1e10)^0.571 = 297,000 tokens are 73 sequences of 4,096.
        run = self.stepcast("search --model llama3.2-1b --tokens 1e10 --topologies rtx4090-1")
        self.assertIn("--global-batch-size 64", run.stderr)
        self.assertIn("--deadline 90d", run.stderr)

    def test_a_cluster_without_a_price_is_named_and_skipped(self) -> None:
        (self.folder / "free.json").write_text('{"like": "a10-8", "name": "free"}')
        answer = self.search(LORA + " --topologies free.json,dgx-h100")
        self.assertEqual(answer["recommendation"]["topology"], "dgx-h100")
        self.assertIn("no price", answer["plans"][-1]["refused"])
        self.stepcast(f"search {LORA} --topologies free.json", 3)

    def test_a_faulty_cluster_of_the_library_is_left_out_with_a_warning(self) -> None:
        (self.folder / "topologies").mkdir()
        (self.folder / "topologies/odd.json").write_text(json.dumps(
            {"like": "rtx4090-1", "name": "odd", "device_profile": "h100"}))
        run = subprocess.run([PROGRAM, "search", *SMALL.split(), "--json"], capture_output=True, text=True,
                             env={**os.environ, "STEPCAST_HOME": str(self.folder)})
        self.assertEqual(run.returncode, 0, run.stderr)
        self.assertIn("left out: odd", json.loads(run.stdout)["warnings"][0])

    def test_a_model_that_fits_nowhere_gets_the_reason(self) -> None:
        answer = self.search("--model llama3-70b --samples 100 --topology rtx4090-1 --deadline 1d", 4)
        self.assertEqual(answer["plans"][0]["refused"], "no plan fits in memory")

    def test_a_model_that_fits_one_gpu_is_not_offloaded(self) -> None:
        answer = self.search("--model qwen3-0.6b --lora --samples 500k --topology dgx-h100 --gpus 1 --deadline 9d")
        self.assertNotIn("offload", answer["recommendation"]["plan"])

    def test_quoted_prices_decide_between_topologies(self) -> None:
        line = LORA + " --gpus 1 --topologies h100,b200 --price "
        for prices, winner in ("1,9", "dgx-h100"), ("9,1", "dgx-b200"):
            choice = self.search(line + prices)["recommendation"]
            self.assertEqual((choice["topology"], choice["price_per_gpu_hour_usd"]), (winner, 1))
        self.assertIn("for each", self.stepcast(f"search {line}2", 2).stderr)

    def test_amounts_may_be_spelled_out(self) -> None:
        line = LORA + " --topology h100 --gpus 1 --budget "
        self.assertEqual(self.search(line + "300,000")["budget_usd"], 300_000)
        self.assertEqual(self.search(line + "'1.5 million'")["budget_usd"], 1_500_000)
        self.stepcast(f"search {line}30,00", 2)

    def test_probes_on_one_cluster_move_and_narrow_its_row(self) -> None:
        line = LORA + " --gpus 1 --topologies h100,b200 --price 1,9"
        before = self.search(line + " -o best.json")["recommendation"]
        self.stepcast("probe best.json --gpus 1 -o probes")
        for file in self.folder.glob("probes/probe-*.json"):
            step = json.loads(self.stepcast(f"predict {file} --json").stdout)["expected_step_time_s"]
            file.write_text(json.dumps({**json.loads(file.read_text()), "measured": {"step_time": f"{1.2 * step} s"}}))
        (self.folder / "probes/device-profile.log").touch()  # Its profile must not reach the other cluster.
        after = self.search(line + " --measured probes")["recommendation"]
        self.assertAlmostEqual(after["run"]["time_s"] / before["run"]["time_s"], 1.2, delta=0.1)
        self.assertLess(after["run"]["time_p90_s"] / after["run"]["time_p10_s"],
                        before["run"]["time_p90_s"] / before["run"]["time_p10_s"])
        (self.folder / "run.log").write_text("{'train_runtime': 10}")
        self.assertIn("which of the compared", self.stepcast(f"search {line} --measured run.log", 3).stderr)

    def test_bad_limits_are_usage_errors(self) -> None:
        for deadline in "60", "0d", "nand", "1e99d", "soon", "2020-01-01":
            self.assertIn("such as", self.stepcast(f"search {LORA} --deadline {deadline}", 2).stderr)
        self.assertIn("--tokens", self.stepcast("search --model llama3-8b --deadline 9d", 2).stderr)
        self.assertIn("add --deadline", self.stepcast(f"search {LORA} --confidence 80", 2).stderr)
        self.assertIn("would ignore", self.stepcast(f"search {LORA} --set topology.num_nodes=1", 2).stderr)


if __name__ == "__main__":
    unittest.main()
