"""Pages in a real browser: what they ask for, what their console says, and questions by keyboard alone."""
import csv
import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

import browser

ROOT = pathlib.Path(__file__).resolve().parents[2]
BINARY = os.environ["STEPCAST_BINARY"]
SCENARIO = ROOT / "scenarios" / "live-tiny-dp2.json"
AXE = os.environ.get("STEPCAST_AXE")  # axe.min.js of the npm package axe-core
SEARCH = ("search", "gpt-22b-8xa100-selective", "--gpus", "8,16", "--within", "30", "--top", "5", "--variants")
SMALL = ("--model", "gpt2-small", "--topology", "h100")
UNFOLD = "document.querySelectorAll('details').forEach(one => one.open = true)"
CHARTS = "[...document.querySelectorAll('svg')].filter(one => one.checkVisibility()).length"
STRANGE_NAMES = [begin + markup for begin in ("", '">', "'>", "</title></svg>", "]]>--></script>")
                 for markup in ("<script>document.title='ran'</script>", "<img src=x onerror=alert(1)>", "<!--",
                                "<svg/onload=alert(1)>", "&lt;b&gt;${1}%s", "<iframe src=x>")]


def show(page, file, *words):
    """Opens the page of a command, and returns what the command has printed."""
    printed = subprocess.run([BINARY, *words, "--report", str(file)], capture_output=True, check=True, text=True)
    page.open(file.as_uri())
    return printed.stdout


def tab_to(page, condition):
    for _ in range(50):
        page.press("Tab", 9)
        if page.value("document.activeElement." + condition):
            return
    raise AssertionError("no key leads to " + condition)


@unittest.skipUnless(browser.found_chromium(), "this test needs chromium, which tools/install-browser installs")
class BrowserTest(unittest.TestCase):
    def test_pictures_are_part_of_the_file(self):
        with tempfile.TemporaryDirectory() as folder, browser.Browser() as page:
            for words in (("topology", "dgx-h100", "--gpus", "64"), ("live", str(SCENARIO), "--steps", "5")):
                show(page, pathlib.Path(folder) / (words[0] + ".html"), *words)
                self.assertGreater(page.value("document.images[0].naturalWidth"), 300, words)
            self.assertEqual(page.errors, [])
            self.assertEqual([url for url in page.requests if url.startswith("http")], [])

    def test_reports_ask_for_nothing_and_show_names_as_text(self):
        with tempfile.TemporaryDirectory() as folder, browser.Browser() as page:
            files = [pathlib.Path(folder) / f"{number}.html" for number in range(len(STRANGE_NAMES))]
            for name, file in zip(STRANGE_NAMES, files):
                show(page, file, "predict", str(SCENARIO), "--set", "model.name=" + json.dumps(name))
                self.assertTrue(page.value("document.querySelector('h1').textContent").startswith(name + " on "))
                self.assertTrue(page.value("document.title").startswith(name + " on "))
            self.assertEqual(page.errors, [])
            self.assertEqual([url for url in page.requests if not url.startswith(("about:", "data:"))],
                             [file.as_uri() for file in files])

    def test_plans_are_filtered_by_keyboard_and_by_a_link(self):
        shown = "[...document.querySelectorAll('#filter + div td:last-child')].map(cell => cell.textContent)"
        with tempfile.TemporaryDirectory() as folder, browser.Browser() as page:
            table = pathlib.Path(folder) / "plans.csv"
            show(page, pathlib.Path(folder) / "plans.html", *SEARCH, "--csv", str(table))
            wanted = [row["plan_text"] for row in csv.DictReader(table.read_text().splitlines())
                      if (row["tp"], row["num_gpus"]) == ("4", "16")][:50]
            self.assertTrue(wanted)
            self.assertNotEqual(page.value(shown), wanted)
            tab_to(page, "textContent.startsWith('All plans')")
            page.type("\r")
            tab_to(page, "type == 'search'")
            page.type("tp 4, 16 GPUs")
            self.assertEqual(page.value(shown), wanted)
            link = page.value("location.href")
            page.open("about:blank")
            page.open(link)
            page.wait_for("document.querySelector('#filter input')?.value")
            self.assertEqual(page.value(shown), wanted)
            self.assertTrue(page.value("document.querySelector('#filter').checkVisibility()"))
            self.assertEqual(page.errors, [])

    def test_an_architect_and_a_researcher_reach_their_tables_by_keyboard(self):
        with tempfile.TemporaryDirectory() as folder, browser.Browser() as page:
            show(page, pathlib.Path(folder) / "cluster.html", "topology", "dgx-h100", "--gpus", "64")
            tab_to(page, "closest('.wide')?.textContent.includes('oversubscription')")
            show(page, pathlib.Path(folder) / "steps.html", "compare", *self.two_traces(folder))
            tab_to(page, "closest('.wide')?.textContent.includes('gemm')")

    def test_a_decision_among_many_offers_prints_on_one_sheet(self):
        offers = [{"name": name, "topology": "mi355x-8x400", "term": "on_demand", "valid_on": "2020-01-01",
                   "price_per_gpu_hour": f"{number + 1} USD/h", "source": name}
                  for number, name in enumerate(STRANGE_NAMES)]
        with tempfile.TemporaryDirectory() as folder, browser.Browser() as page:
            file = pathlib.Path(folder) / "offers.json"
            file.write_text(json.dumps({"offers": offers}))
            show(page, file.with_suffix(".html"), "search", "--model", "llama3.2-1b", "--lora", "--samples", "2M",
                 "--deadline", "2d", "--gpus", "1", "--offers", str(file))
            self.assertIn(f"Rent 1 x MI355X ({STRANGE_NAMES[0]})", page.value("document.title"))
            self.assertEqual(page.value("document.querySelectorAll('script, img, iframe').length"), 0)
            # One table has the figures of all choices, and another their plans.
            self.assertEqual(page.value("document.querySelectorAll('details tbody tr').length"), 2 * len(offers))
            self.assertEqual(page.printed_sheets(), 1)
            self.assertEqual(page.errors, [])

    def test_a_purchase_has_one_chart_and_no_terminal_text(self):
        questions = ("--model qwen3-0.6b --lora --samples 200k --mean-length 300 --deadline 4h --topologies h100",
                     "--model gpt2-small --tokens 3B --budget 500 --topologies h100",
                     f"--model gpt2-small --tokens 10B --gpus 8 --offers {ROOT}/scenarios/offers/example.json")
        with tempfile.TemporaryDirectory() as folder, browser.Browser() as page:
            for question in questions:
                answer = json.loads(show(page, pathlib.Path(folder) / "answer.html", "search", *question.split(),
                                         "--json"))
                self.assertEqual(page.terminal_text(), [], question)
                cards = page.value("[...document.querySelectorAll('h1, .cards b')].map(one => one.textContent)")
                summary = "{}: about {} and {}".format(*cards)
                self.assertIn(summary.replace("\N{NO-BREAK SPACE}", " "),
                              re.sub(r" \(likely .*?\)", "", answer["summary"]))
                # The row number and the price have their unit in the header, and all other figures in the cell.
                cells = page.value("[...document.querySelectorAll('.ranking td')].filter(cell => cell.cellIndex > 2)"
                                   ".map(cell => [cell.closest('table').rows[0].cells[cell.cellIndex].textContent,"
                                   " cell.textContent])")
                self.assertEqual([cell for cell in cells if re.fullmatch(r"[\d.]+( [kM])?", cell[1])
                                  and "USD" not in cell[0]], [])
                for width in (390, 1280):
                    page.resize(width)
                    self.assertEqual(page.value(CHARTS), 1)

    def two_traces(self, folder):
        traces = [f"{folder}/predicted.json", f"{folder}/measured.json"]
        for trace, words in zip(traces, (["predict"], ["live", "--steps", "2"])):
            subprocess.run([BINARY, *words, str(SCENARIO), "--trace", trace], capture_output=True, check=True)
        return traces

    def check_page(self, page, what):
        """Unfolds the page, and checks it with axe and for cut-off parts: narrow and dark, then wide and light."""
        page.value(UNFOLD)
        page.value(pathlib.Path(AXE).read_text())
        for width, scheme in ((500, "dark"), (1280, "light")):
            page.resize(width)
            page.prefer(scheme)
            self.assertEqual(page.cut_off(), [], (what, width))
            found = page.value("axe.run({resultTypes: ['violations']}).then("
                               "all => all.violations.map(v => [v.impact, v.id, v.nodes[0].html]))")
            self.assertEqual([one for one in found if one[0] in ("serious", "critical")], [], (what, scheme))

    @unittest.skipUnless(AXE, "this test needs axe-core; set STEPCAST_AXE=$(tools/install-browser)")
    def test_answers_begin_as_in_the_terminal_and_fit_a_phone(self):
        with tempfile.TemporaryDirectory() as folder, browser.Browser() as page:
            for words in (("predict", "gpt-22b-8xa100-full", "--tokens", "1e11"), SEARCH,
                          ("explain", "gpt-22b-8xa100-full"),
                          ("search", *SMALL[:2], "--tokens", "1B", "--deadline", "2d", "--topologies", "h100,mi300x"),
                          ("search", *SMALL, "--gpus", "64", "--networks", "infiniband,ethernet"),
                          ("predict", "--rl", "--model", "qwen3-0.6b", *SMALL[2:], "--gpus", "2", "--prompts", "8")):
                printed = show(page, pathlib.Path(folder) / "answer.html", *words)
                headline = page.value("document.querySelector('h1').textContent")
                self.assertIn(headline.replace("\N{NO-BREAK SPACE}", " "), " ".join(printed.split()))
                self.assertNotRegex(headline, r"\d (%|m?s|k|USD)(\W|$)")
                self.assertTrue(page.value(CHARTS), words)
                self.check_page(page, words)

    @unittest.skipUnless(AXE, "this test needs axe-core; set STEPCAST_AXE=$(tools/install-browser)")
    def test_a_measured_run_is_charted_accessibly(self) -> None:
        with tempfile.TemporaryDirectory() as folder, browser.Browser() as page:
            log = pathlib.Path(folder) / "train.log"
            times = [30 if step % 50 == 0 else 2.613 if step > 180 else 1.507 for step in range(1, 201)]
            log.write_text("".join(f"step {step} | step time {time} s | peak memory 60.5 GiB\n"
                                   for step, time in enumerate(times, 1)))
            show(page, log.with_suffix(".html"), "predict", "gpt-22b-8xa100-full", "--measured", str(log))
            self.assertIn("slowdown: 1.51 to 2.61 s", page.value("document.querySelector('svg').textContent"))
            self.check_page(page, log.name)

    @unittest.skipUnless(AXE, "this test needs axe-core; set STEPCAST_AXE=$(tools/install-browser)")
    def test_other_pages_are_accessible_and_fit_a_phone(self):
        with tempfile.TemporaryDirectory() as folder, browser.Browser() as page:
            for words in (("topology", "dgx-h100", "--gpus", "64"), ("live", str(SCENARIO), "--steps", "5"),
                          ("compare", *self.two_traces(folder)),
                          ("diagnose", str(ROOT / "tests/fuzz/seeds/trace/gpu.json"))):
                show(page, pathlib.Path(folder) / (words[0] + ".html"), *words)
                self.check_page(page, words[0])


if __name__ == "__main__":
    unittest.main()
