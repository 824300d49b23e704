"""Pages in a real browser: what they ask for, what their console says, and three questions by keyboard alone."""
import contextlib
import csv
import http.client
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import tempfile
import unittest

import browser

ROOT = pathlib.Path(__file__).resolve().parents[2]
BINARY = os.environ["STEPCAST_BINARY"]
SCENARIO = ROOT / "scenarios" / "live-tiny-dp2.json"
AXE = os.environ.get("STEPCAST_AXE")  # axe.min.js of the npm package axe-core
SEARCH = ("search", "gpt-22b-8xa100-selective", "--gpus", "8,16", "--within", "30", "--top", "5")
STRANGE_NAMES = [begin + markup for begin in ("", '">', "'>", "</title></svg>", "]]>--></script>")
                 for markup in ("<script>document.title='ran'</script>", "<img src=x onerror=alert(1)>", "<!--",
                                "<svg/onload=alert(1)>", "&lt;b&gt;${1}%s", "<iframe src=x>")]


def show(page, file, *words):
    """Opens the page of a command."""
    subprocess.run([BINARY, *words, "--report", str(file)], capture_output=True, check=True)
    page.open(file.as_uri())


def tab_to(page, condition):
    for _ in range(50):
        page.press("Tab", 9)
        if page.value("document.activeElement." + condition):
            return
    raise AssertionError("no key leads to " + condition)


class Server:
    def __init__(self, scenario):
        self.process = subprocess.Popen([BINARY, "serve", str(scenario)], stdout=subprocess.PIPE, text=True)
        self.address = re.search(r"http://\S+", self.process.stdout.readline())[0]
        self.port, self.key = re.fullmatch(r"http://127.0.0.1:(\d+)/#key=(\w+)", self.address).groups()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.send_signal(signal.SIGINT)
        self.process.wait(timeout=30)
        self.process.stdout.close()

    def ask(self, choices=None, body=None, method="POST", path="/ask", **headers):
        """The status and the text; headers that are None are left out."""
        given = {"Host": f"127.0.0.1:{self.port}", "Origin": f"http://127.0.0.1:{self.port}",
                 "Content-Type": "application/json", "X-Stepcast-Key": self.key}
        given.update({name.replace("_", "-"): value for name, value in headers.items()})
        body = json.dumps({"choices": choices or {}}) if body is None else body
        given = {name: value for name, value in given.items() if value is not None}
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", int(self.port), timeout=60)) as connection:
            connection.request(method, path, body, given)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()


class ServerTest(unittest.TestCase):
    def test_answers_as_predict_does(self):
        with Server(SCENARIO) as server:
            status, text = server.ask({"plan.micro_batch_size": "1"})
            self.assertEqual(status, 200)
            answer = json.loads(text)
            predicted = json.loads(subprocess.run(
                [BINARY, "predict", str(SCENARIO), "--set", "plan.micro_batch_size=1", "--json"],
                capture_output=True, check=True).stdout)
            shown, unit = re.match(r"([\d.]+) (\S+) a step", answer["message"]).groups()
            seconds = float(shown) * {"s": 1, "ms": 1e-3, "us": 1e-6}[unit]
            self.assertAlmostEqual(seconds / predicted["step_time_s"], 1, places=2)

    def test_says_why_a_choice_cannot_be_had(self):
        with Server(SCENARIO) as server:
            for choices, why in (({"plan.tp": "../x"}, "is not offered"), ({"plan.file": "1"}, "no control"),
                                 ({"training.global_batch_size": "1"}, "")):
                status, text = server.ask(choices)
                answer = json.loads(text)
                self.assertEqual((status, answer["page"]), (200, ""), choices)
                self.assertIn(why, answer["message"])

    def test_refuses_who_is_not_its_page(self):
        with Server(SCENARIO) as server:
            for headers in ({"Host": "example.org"}, {"Host": "127.0.0.1:1"}, {"Origin": "http://example.org"},
                            {"Origin": None}, {"X_Stepcast_Key": "0" * 32}, {"X_Stepcast_Key": None},
                            {"Content_Type": "text/plain"}):
                self.assertEqual(server.ask(**headers)[0], 403, headers)
            self.assertEqual(server.ask(method="GET")[0], 405)
            self.assertEqual(server.ask(path="/../etc/passwd")[0], 404)
            self.assertEqual(server.ask(body="x" * 100_000)[0], 413)
            self.assertEqual(server.ask()[0], 200)

    def test_long_and_slow_requests_cost_no_memory(self):
        with Server(SCENARIO) as server:
            def resident():
                status = pathlib.Path(f"/proc/{server.process.pid}/status").read_text()
                return int(re.search(r"VmRSS:\s+(\d+)", status)[1])
            before = resident()
            for _ in range(3):
                try:
                    self.assertEqual(server.ask(body="x" * 10_000_000)[0], 413)
                except ConnectionError:
                    pass  # it stopped listening in the middle of the body
            with contextlib.ExitStack() as slow:
                for _ in range(5):
                    caller = slow.enter_context(socket.create_connection(("127.0.0.1", int(server.port))))
                    caller.sendall(b"POST /ask HTTP/1.1\r\nHost: ")
                self.assertEqual(server.ask(method="GET", path="/")[0], 200)
                self.assertLess(resident() - before, 20 << 10)


@unittest.skipUnless(browser.found_chromium(), "chromium is not installed")
class BrowserTest(unittest.TestCase):
    def test_a_plan_is_moved_by_keyboard(self):
        with Server(SCENARIO) as server, browser.Browser() as page:
            page.open(server.address)
            first = page.wait_for("document.getElementById('status').textContent.match(/.* a step/)?.[0]")
            self.assertNotIn(server.key, page.value("location.href"))
            self.assertIn("sequences per step", page.names("slider"))
            tab_to(page, "closest('label')?.firstChild.textContent == 'sequences per step'")
            page.press("ArrowRight", 39)
            page.wait_for("document.getElementById('status').textContent.endsWith(' a step') && "
                          f"document.getElementById('status').textContent !== {json.dumps(first)}")
            self.assertIn("global_batch_size", page.value("location.hash"))
            self.assertGreater(page.value("document.querySelectorAll('table').length"), 1)
            self.assertEqual(page.errors, [])
            own = f"http://127.0.0.1:{server.port}/"
            asked = {url.split("#")[0] for url in page.requests if not url.startswith("about:")}
            self.assertEqual(asked, {own, own + "ask"})

    def test_pictures_are_part_of_the_file(self):
        with tempfile.TemporaryDirectory() as folder, browser.Browser() as page:
            for words in (("topology", "dgx-h100", "--gpus", "64"), ("live", str(SCENARIO), "--steps", "5")):
                show(page, pathlib.Path(folder) / (words[0] + ".html"), *words)
                self.assertGreater(page.value("document.images[0].naturalWidth"), 300, words)
            self.assertEqual(page.errors, [])
            self.assertEqual([url for url in page.requests if url.startswith("http")], [])

    def test_reports_ask_for_nothing_and_show_names_as_text(self):
        scenario = json.loads(SCENARIO.read_text())
        with tempfile.TemporaryDirectory() as folder, browser.Browser() as page:
            files = [pathlib.Path(folder) / f"{number}.html" for number in range(len(STRANGE_NAMES))]
            for name, file in zip(STRANGE_NAMES, files):
                show(page, file, "predict", json.dumps({**scenario, "name": name}))
                self.assertEqual(page.value("document.querySelector('h1').textContent"), name)
                self.assertEqual(page.value("document.title"), name)
            self.assertEqual(page.errors, [])
            self.assertEqual([url for url in page.requests if not url.startswith("about:")],
                             [file.as_uri() for file in files])

    def test_plans_are_filtered_by_keyboard_and_by_a_link(self):
        shown = "[...document.querySelectorAll('#filter + div td:last-child')].map(cell => cell.textContent)"
        with tempfile.TemporaryDirectory() as folder, browser.Browser() as page:
            table = pathlib.Path(folder) / "plans.csv"
            show(page, pathlib.Path(folder) / "plans.html", *SEARCH, "--csv", str(table))
            wanted = [row["plan"] for row in csv.DictReader(table.read_text().splitlines())
                      if (row["tp"], row["num_gpus"]) == ("4", "16")][:50]
            self.assertTrue(wanted)
            self.assertNotEqual(page.value(shown), wanted)
            tab_to(page, "type == 'search'")
            page.type("tp 4, 16 GPUs")
            self.assertEqual(page.value(shown), wanted)
            link = page.value("location.href")
            page.open("about:blank")
            page.open(link)
            page.wait_for("document.querySelector('#filter input')?.value")
            self.assertEqual(page.value(shown), wanted)
            self.assertEqual(page.errors, [])

    def test_an_architect_and_a_researcher_reach_their_tables_by_keyboard(self):
        with tempfile.TemporaryDirectory() as folder, browser.Browser() as page:
            show(page, pathlib.Path(folder) / "cluster.html", "topology", "dgx-h100", "--gpus", "64")
            tab_to(page, "closest('.wide')?.textContent.includes('oversubscription')")
            show(page, pathlib.Path(folder) / "steps.html", "compare", *self.two_traces(folder))
            tab_to(page, "closest('.wide')?.textContent.includes('gemm')")

    def two_traces(self, folder):
        traces = [f"{folder}/predicted.json", f"{folder}/measured.json"]
        for trace, words in zip(traces, (["predict"], ["live", "--steps", "2"])):
            subprocess.run([BINARY, *words, str(SCENARIO), "--trace", trace], capture_output=True, check=True)
        return traces

    @unittest.skipUnless(AXE, "STEPCAST_AXE does not name axe.min.js")
    def test_axe_finds_nothing_serious_in_light_and_dark(self):
        def check(what):
            page.value(pathlib.Path(AXE).read_text())
            for scheme in ("light", "dark"):
                page.prefer(scheme)
                found = page.value("axe.run().then(all => all.violations.map(v => [v.impact, v.id, v.nodes[0].html]))")
                self.assertEqual([one for one in found if one[0] in ("serious", "critical")], [], (what, scheme))

        with tempfile.TemporaryDirectory() as folder, Server(SCENARIO) as server, browser.Browser() as page:
            for words in (("predict", "gpt-22b-8xa100-full", "--tokens", "1e11"), SEARCH,
                          ("explain", "gpt-22b-8xa100-full"), ("topology", "dgx-h100", "--gpus", "64"),
                          ("live", str(SCENARIO), "--steps", "5"), ("compare", *self.two_traces(folder)),
                          ("diagnose", str(ROOT / "tests/fuzz/seeds/trace/gpu.json"))):
                show(page, pathlib.Path(folder) / (words[0] + ".html"), *words)
                check(words[0])
            page.open(server.address)
            page.wait_for("document.querySelector('#answer table') !== null")
            check("serve")


if __name__ == "__main__":
    unittest.main()
