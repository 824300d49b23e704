"""Tests `stepcast serve`: the server's guards, and each flow of its page in Chromium.

With STEPCAST_SCREENSHOTS=FOLDER, every audited state is saved there at 1,280 and 500 px.
"""
import base64
import contextlib
import http.client
import json
import os
import pathlib
import random
import re
import signal
import socket
import subprocess
import tempfile
import time
import unittest
from typing import Any, Callable
from urllib.parse import urlencode

import browser
from sweeps import sampled

BINARY = os.path.abspath(os.environ["STEPCAST_BINARY"])
AXE = os.environ.get("STEPCAST_AXE")  # axe.min.js of the npm package axe-core
SCREENSHOTS = os.environ.get("STEPCAST_SCREENSHOTS")
RECORDS = pathlib.Path(__file__).resolve().parents[1] / "capture/records"
SMALL = {"model": "gpt2-small", "topology": "dgx-h100", "gpus": "2", "tokens": "1e10"}
# This search lasts several seconds, so that a test can see its progress and cancel it.
LARGE = {"model": "deepseek-v3", "topology": "dgx-h100", "gpus": "3072", "tokens": "1e12"}
CONFIG = {"model_type": "llama", "hidden_size": 512, "intermediate_size": 2048, "num_hidden_layers": 4,
          "num_attention_heads": 8, "vocab_size": 32000, "max_position_embeddings": 2048, "torch_dtype": "bfloat16"}
UNFOLD = "document.getElementById('report')?.shadowRoot.querySelectorAll('details').forEach(one => one.open = {})"


def plain(text: str) -> str:
    return text.replace("\N{NO-BREAK SPACE}", " ")


def step_text(step: Any) -> str:
    """Returns the expected step time of a JSON result as a headline has it."""
    seconds = step["expected_step_time_s"]
    number, unit = (seconds, "s") if seconds >= 0.9995 else (1000 * seconds, "ms")
    return f": {f'{number:#.3g}'.rstrip('.')} {unit} per step"


def eventually(condition: Callable[[], object]) -> None:
    end = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < end, "the condition stayed false"
        time.sleep(0.02)


class ServerCase(unittest.TestCase):
    """Runs the server in an empty folder, which is also its TMPDIR."""

    def serve(self, *arguments: str) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.server = self.enterContext(subprocess.Popen(
            [BINARY, "serve", *arguments], stdout=subprocess.PIPE, text=True, cwd=self.folder,
            env={**os.environ, "TMPDIR": str(self.folder), "XDG_CACHE_HOME": str(self.folder / "cache")}))
        self.addCleanup(self.server.send_signal, signal.SIGINT)
        assert self.server.stdout
        found = re.search(r"(http://127.0.0.1:(\d+))/#key=(\w{32})", self.server.stdout.readline())
        assert found
        self.address, self.origin, self.port, self.key = found[0], found[1], int(found[2]), found[3]

    def children(self) -> list[pathlib.Path]:
        """Returns the /proc folders of the server's child processes."""
        found = []
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if f"PPid:\t{self.server.pid}\n" in (process / "status").read_text():
                    found.append(process)
        return found

    def shell(self, commands: str) -> str:
        """Runs command lines as a user would, and returns the output of the last one."""
        path = os.path.dirname(BINARY) + os.pathsep + os.environ["PATH"]
        return [subprocess.run(line, shell=True, cwd=self.folder, env={**os.environ, "PATH": path}, text=True,
                               capture_output=True, check=True).stdout for line in commands.splitlines()][-1]


class GuardTest(ServerCase):
    def setUp(self) -> None:
        self.serve()

    def send(self, body: str = '{"do": "nothing"}', method: str = "POST", path: str = "/ask",
             headers: dict[str, str] | None = None) -> tuple[int, str]:
        """Returns the status and the body. An empty header is omitted."""
        given = {"Origin": self.origin, "Content-Type": "application/json", "X-Stepcast-Key": self.key,
                 **(headers or {})}
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request(method, path, body, {name: value for name, value in given.items() if value})
            response = connection.getresponse()
            self.headers = response.headers
            return response.status, response.read().decode()

    def ask(self, action: str, **request: object) -> Any:
        return json.loads(self.send(json.dumps({"do": action, **request}))[1])

    def test_only_its_own_page_may_ask(self) -> None:
        for headers in ({"Host": "example.org", "Origin": "http://example.org"}, {"Host": "127.0.0.1:1"},
                        {"Origin": "http://example.org"}, {"Origin": ""}, {"X-Stepcast-Key": "0" * 32},
                        {"X-Stepcast-Key": ""}, {"Content-Type": "text/plain"}):
            self.assertEqual(self.send(headers=headers)[0], 403, headers)
        self.assertEqual(self.send(method="GET")[0], 405)
        self.assertEqual(self.send(path="/../file")[0], 404)
        self.assertEqual(self.send()[0], 200)
        self.assertNotIn(self.key, self.send("", "GET", "/")[1])
        self.assertRegex(self.headers["Content-Security-Policy"], r"^default-src 'none';.*script-src 'nonce-\w{32}'$")

    def test_requests_cannot_name_files_options_or_other_commands(self) -> None:
        for name in ("mine", "mine.json"):
            (self.folder / name).write_text(json.dumps(CONFIG))
        for name, value in (("model", "mine"), ("model", "./mine.json"), ("topology", "mine.json"), ("stack", "./mine"),
                            ("topologies", "mine.json,dgx-h100"), ("topology", '{"like": "mine"}'), ("trace", "x"),
                            ("lengths", "mine"), ("training.lengths", "mine"), ("tokens", "--help"), ("lora", "x"),
                            ("plan.tp=2", "null"), ("gpus", 8), ("plan.schedule", "mine.csv"),
                            ("plan", '{"schedule": "mine.csv"}'), ("set.topology", "mine.json"), ("vary.x", "2"),
                            ("model", "out/qwen3-8b/config.json"), ("model", "../qwen3-8b"), ("networks", "--help"),
                            ("model", "unsloth/Qwen3-8B-bnb-4bit"), ("plan.schedule.", "./mine"), ("plan.unknown", "1"),
                            ("plan..schedule", "./mine"), ("stack", "mine.json "), ("topologies", "mine.json ,h100")):
            self.assertIn(f"{name} = ", self.ask("predict", fields={**SMALL, name: value})["error"])
        self.assertIn("must be a name", self.ask("search", quotes={"mine.json": "2"})["error"])
        self.assertIn("above 0", self.ask("search", quotes={"dgx-h100": "2\nmine.json,3"})["error"])
        self.assertIn("cannot refer", self.ask("predict", config='{"like": "mine.json"}')["error"])
        self.assertIn("must be a JSON object", self.ask("predict", config='"mine.json"')["error"])
        for other in ('{"temperature": 0.6}', '{"peft_type": "LORA", "r": 8}'):
            self.assertIn("is not a model's config.json", self.ask("predict", config=other)["error"])
        self.assertIn("cannot be run", self.ask("live")["error"])
        self.assertIn("needs a scenario", self.ask("predict", served=True)["error"])
        self.assertIn("no longer has", self.ask("launch", after=999)["error"])
        self.assertIn("error", json.loads(self.send("{")[1]))
        self.assertEqual(self.children(), [])
        # A bare name of a topology or stack is never a file of the current directory.
        for name in ("topology", "stack"):
            job = self.ask("predict", fields={**SMALL, name: "mine"})["job"]
            eventually(lambda: "exit_code" in self.ask("poll", job=job))
            self.assertRegex(self.ask("poll", job=job)["message"], f'^--{name} "?mine"?: ')

    def test_typed_names_are_resolved_in_the_library_alone(self) -> None:
        for name, model in (("meta-llama/Llama-3.2-1B-Instruct", "Llama 3.2 1B"), ("200m", "dense 200M")):
            # The command line would prefer this folder.
            (self.folder / name).mkdir(parents=True)
            (self.folder / name / "config.json").write_text("Reading this model is an error.")
            started = self.ask("predict", fields={**SMALL, "model": name})
            self.assertIn(f"--model {name} ", started["command"])
            eventually(lambda: "exit_code" in self.ask("poll", job=started["job"]))
            self.assertEqual(json.loads(self.ask("poll", job=started["job"])["output"])["model"], model)
        (self.folder / "mine.json").write_text('{"like": "dgx-h100"}')
        for kind, name, text in (("model", "Llama-3.3-70B", "llama3.1-70b"), ("model", "20b", "is dense"),
                                 ("topology", "4090", "RTX-4090"), ("topology", "h100", "dgx-h100")):
            self.assertIn(text, self.ask(kind, name=name)["description"])
            for other in ("mine", "mine.json", "./mine.json", "1b000", "99T", ""):
                self.assertEqual(self.ask(kind, name=other), {"description": ""})

    def finish(self, action: str, **request: object) -> Any:
        job = self.ask(action, **request)["job"]
        eventually(lambda: "exit_code" in self.ask("poll", job=job))
        return {"job": job, **self.ask("poll", job=job)}

    def test_an_edited_plan_is_repaired_without_undoing_the_last_edit(self) -> None:
        def fields(text: str) -> dict[str, str]:
            pairs = (setting.split("=") for setting in text.split())
            return {key if key == "num_gpus" else f"plan.{key}": value for key, value in pairs}
        plan = {"pp": 2, "virtual_stages": 2, "schedule": "interleaved", "zero_stage": 1,
                "overlap_grad_reduce": True, "overlap_param_gather": True, "bucket_size": "40 MB"}
        question = {**SMALL, "gpus": "4", "global-batch-size": "40", "plan": json.dumps(plan)}
        saved = self.finish("choose-plan", fields=question)["job"]
        job = self.finish("predict", after=saved)["job"]
        no_pipeline = "virtual_stages=1 schedule=one_f_one_b"
        no_overlap = "overlap_grad_reduce=false overlap_param_gather=false bucket_size=null"
        for edits, followed in (("recompute=full", ""), ("pp=1", no_pipeline), ("tp=4", f"pp=1 {no_pipeline}"),
                                ("virtual_stages=3 schedule=zb_v", "virtual_stages=2"),
                                ("schedule=zb_v virtual_stages=3", "schedule=interleaved"),
                                ("pp=5", "num_gpus=5 stage_balance=balanced"),  # The model has 12 layers.
                                ("overlap_grad_reduce=false", "overlap_param_gather=false bucket_size=null"),
                                ("offload=weights recompute=full", f"zero_stage=3 {no_overlap} pp=1 {no_pipeline}")):
            with self.subTest(edits):
                self.assertEqual(self.ask("repair", job=job, fields=fields(edits))["followed"], fields(followed))
                predicted = self.finish("predict", after=saved, fields=fields(f"{edits} {followed}"))
                self.assertEqual(predicted["message"], "")
        for edits in ("tp=0", "tp=many", "num_gpus=0"):
            self.assertIn("followed", self.ask("repair", job=job, fields=fields(edits)))
        self.assertIn("must be a name", self.ask("repair", job=job, fields=fields("schedule=mine.csv"))["error"])

    def test_new_prices_give_the_rows_of_a_search_at_those_prices(self) -> None:
        def search(price: str) -> Any:
            fields = {"model": "gpt2-small", "gpus": "2", "tokens": "1e10", "deadline": "2d", "budget": "30"}
            return self.finish("search", fields=fields, quotes={"dgx-h100": "2", "dgx-h200": price})
        first = search("9")
        for price in (0.5, 2.5):
            repriced = self.ask("reprice", job=first["job"], prices={"dgx-h200": price})
            self.assertEqual(json.loads(repriced["output"])["plans"], json.loads(search(str(price))["output"])["plans"])
        self.assertIn("above 0", self.ask("reprice", job=first["job"], prices={"dgx-h200": -1})["error"])
        # Only the three comparisons that were used last keep their process.
        for _ in range(3):
            search("3")
        self.assertEqual((self.ask("reprice", job=first["job"], prices={}), len(self.children())), ({}, 3))

    def test_pasted_commands_replace_no_file(self) -> None:
        fields = {"model": "gpt2-small", "gpus": "2", "tokens": "1e10", "deadline": "2d"}
        for _ in range(2):
            before = {file: file.stat().st_mtime_ns for file in self.folder.glob("*.*")}
            self.shell(self.ask("search", fields=fields, quotes={"dgx-h100": "2 USD/h"})["command"])
            self.assertEqual({file: file.stat().st_mtime_ns for file in before}, before)
        self.assertEqual(len(before), 2)

    def test_prices_are_read_as_on_the_command_line(self) -> None:
        fields = {**SMALL, "gpus": "16", "networks": "infiniband;ethernet=$2,600,000"}
        self.assertIn(" infiniband,ethernet=2600000 ", self.ask("search", fields=fields)["command"])
        self.assertIn("ambiguous", self.ask("search", fields={**fields, "networks": "ethernet=30.000"})["error"])
        part = {**fields, "topology.network_hardware.switch_price": "30.000"}
        self.assertIn("ambiguous", self.finish("search", fields=part)["message"])

    def test_a_problem_names_the_flag_that_caused_it(self) -> None:
        for flag, value in (("tokens", "many"), ("deadline", "soon"), ("setup-time", "long"), ("gpus", "some"),
                            ("global-batch-size", "4M"), ("samples", "50.000"), ("seq-len", "long"), ("stack", "no"),
                            ("topology", "no"), ("price", "low"), ("budget", "low")):
            with self.subTest(flag):
                problem = self.finish("search", fields={**SMALL, "deadline": "1d", flag: value})["problems"][0]
                self.assertIn(f"--{flag}", [problem["file"], problem["path"], *problem["related"]], problem["text"])

    def upload(self, number: int, name: str, content: bytes) -> Any:
        return self.ask("upload", id=f"{number:032x}", name=name, data=base64.b64encode(content).decode())

    def test_uploads_are_no_scripts_and_name_no_other_files(self) -> None:
        for name in ("train.py", "run.sh", "../mine.json", ".json", ""):
            self.assertIn("cannot be uploaded", self.upload(0, name, b"{}")["error"])
        self.assertIn("32 hexadecimal", self.ask("upload", id="..", name="a.json", data="")["error"])
        for number, (name, path) in enumerate((("a.json", f"{self.folder}/mine.json"), ("a.log", "x/../../mine.json"))):
            self.upload(number, name, json.dumps({"model": {"like": path}}).encode())
            self.assertIn("uploaded with it", self.ask("predict", measured=f"{number:032x}")["error"])
        self.assertIn("Upload them again", self.ask("predict", uploaded="f" * 32)["error"])
        self.upload(9, "a.json", b"{}")
        self.ask("predict", uploaded=f"{9:032x}")
        self.assertIn("cannot change", self.upload(9, "b.json", b"{}")["error"])

    def test_an_uploaded_rl_run_corrects_an_rl_question(self) -> None:
        def answer(**more: Any) -> Any:
            fields = {"rl": "on", "model": "qwen2.5-1.5b", "topology": "h100", "prompts": "128"}
            job = self.ask("predict-rl", fields=fields, **more)["job"]
            eventually(lambda: "exit_code" in self.ask("poll", job=job))
            ended = self.ask("poll", job=job)
            self.assertEqual(ended["exit_code"], 0, ended["message"])
            return json.loads(ended["output"])
        before = answer()["expected_step_time_s"]
        run = {"model": "qwen2.5-1.5b", "topology": "h100", "stack": "transformers", "num_gpus": 8,
               "plan": {"zero_stage": 3, "recompute": "full"}, "training": {},
               "rl": {"prompts": 128, "samples_per_prompt": 8, "token_budget": 16384,
                      "prompt_lengths": {"mean": 200, "max": 1024}, "response_lengths": {"mean": 1000, "max": 4096},
                      "measured": {"step_time": f"{1.5 * before} s"}}}
        self.upload(3, "run.json", json.dumps(run).encode())
        self.assertGreater(answer(measured=f"{3:032x}")["expected_step_time_s"], 1.1 * before)

    def test_uploads_keep_names_in_any_script(self) -> None:
        for name in ("实验甲.json", "实验乙.json"):
            self.assertEqual(self.upload(7, name, b"{}"), {})
        self.assertIn("exactly one scenario", self.ask("predict", uploaded=f"{7:032x}")["error"])

    def test_an_uploaded_step_is_not_captured_again(self) -> None:
        # The user's cache has a command for this record, under its FNV-1a hash. A B200 needs another capture.
        digest = 0xcbf29ce484222325
        for byte in (RECORDS / "ddp.capture.gz").read_bytes():
            digest = (digest ^ byte) * 0x100000001b3 % 2**64
        recipe = self.folder / f"cache/stepcast/commands/{digest:016x}.json"
        recipe.parent.mkdir(parents=True)
        recipe.write_text("Reading this command is an error.")
        for name in ("ddp.json", "ddp.capture.gz"):
            (self.folder / name).write_bytes((RECORDS / name).read_bytes())
            self.upload(1, name, (RECORDS / name).read_bytes())
        started = self.ask("search", uploaded=f"{1:032x}", fields={"tokens": "1B", "topologies": "dgx-h100,dgx-b200"})
        eventually(lambda: "exit_code" in self.ask("poll", job=started["job"]))
        self.assertIn("capture it again", self.ask("poll", job=started["job"])["output"])
        self.assertIn(recipe.name, self.shell(f"XDG_CACHE_HOME=cache {started['command']} 2>&1 || true"))

    def test_requests_are_limited_in_size_number_and_time(self) -> None:
        self.assertEqual(self.send("", headers={"Content-Length": "100000"})[0], 413)
        self.assertEqual(self.send("", headers={"Cookie": "x" * 9000})[0], 400)
        slow = [self.enterContext(socket.create_connection(("127.0.0.1", self.port), 60)) for _ in range(100)]
        self.assertEqual(self.send()[0], 200)
        # The server has 64 connections at most, and a few descriptors of its own.
        self.assertLess(len(os.listdir(f"/proc/{self.server.pid}/fd")), 80)
        with self.assertRaises(ConnectionError):
            eventually(lambda: not slow[-1].send(b"x"))

    def test_jobs_are_limited_and_end_with_the_server(self) -> None:
        for _ in range(4):
            self.ask("search", fields=LARGE)
        self.assertIn("running already", self.ask("search", fields=LARGE)["error"])
        children = self.children()
        self.server.terminate()
        self.assertEqual(self.server.wait(), 0)
        self.assertEqual([child.exists() for child in children], [False] * 4)
        self.assertEqual(list(self.folder.iterdir()), [])

    def test_errors_of_the_command_line(self) -> None:
        for arguments, code, text in ((["--port", str(self.port)], 5, "already in use; omit --port"),
                                      (["--set", "plan.tp=2"], 2, "name one"), (["no-such"], 3, "no-such")):
            result = subprocess.run([BINARY, "serve", *arguments], capture_output=True, text=True, timeout=60)
            self.assertEqual(result.returncode, code)
            self.assertIn(text, result.stderr)


@unittest.skipUnless(browser.found_chromium() and AXE,
                     "this test needs chromium and axe-core; set STEPCAST_AXE=$(tools/install-browser)")
class PageTest(ServerCase):
    page: browser.Browser

    @classmethod
    def setUpClass(cls) -> None:
        cls.page = cls.enterClassContext(browser.Browser())

    def begin(self, *arguments: str) -> None:
        self.serve(*arguments)
        self.page.requests.clear()
        self.page.errors.clear()
        self.page.allow_clipboard_and_downloads(self.folder)
        self.visit(self.address)

    def tearDown(self) -> None:
        self.page.open("about:blank")  # The page must not outlive its server.
        self.assertEqual(self.page.errors, [])
        self.assertEqual({url.split("#")[0] for url in self.page.requests if url.startswith("http")},
                         {self.origin + "/", self.origin + "/ask"})

    def visit(self, address: str) -> None:
        self.page.open("about:blank")
        self.page.open(address)
        self.wait()

    def wait(self) -> None:
        eventually(lambda: self.on("input[aria-busy]", "!node"))
        eventually(lambda: self.on("#answer", "node.ariaBusy") == "false" or "Uncaught" in self.page.errors)
        self.assertNotIn("Uncaught", self.page.errors)

    def on(self, selector: str, script: str) -> Any:
        """Evaluates `script`, in which `node` is the first visible match of `selector`."""
        return self.page.value(f"{{ const node = [...document.querySelectorAll({json.dumps(selector)})]"
                               f".find(one => one.checkVisibility()); {script} }}")

    def click(self, selector: str) -> None:
        self.on(selector, "node.click()")
        self.wait()

    def type_into(self, selector: str, text: str) -> None:
        self.on(selector, "node.focus(); node.select()")
        self.page.value(f"document.execCommand('insertText', false, {json.dumps(text)})")
        self.wait()

    def fill(self, values: dict[str, str]) -> None:
        for name, value in values.items():
            if name in ("model", "topology"):
                self.type_into(f"#{name}-search", value)
                self.page.press("Enter", 13)
                eventually(lambda: self.on(f"#{name}-search", "node.form.elements." + name + ".value") == value)
                continue
            events = "for (const type of ['input', 'change']) node.dispatchEvent(new Event(type, {bubbles: true}))"
            script = f"node.value = {json.dumps(value)}; {events}; node.value"
            self.assertEqual(self.on(f'[name="{name}"]', script), value)
            self.wait()

    def upload(self, selector: str, hint: str, *files: pathlib.Path) -> None:
        self.page.upload(selector, *files)
        eventually(lambda: self.page.value(f"document.querySelector('{selector}').value") == "")
        self.assertIn(files[0].name, self.text(hint))

    def in_report(self, selector: str, script: str = "node.textContent") -> Any:
        """Returns the value of `script` for each visible `node` of the report that matches `selector`."""
        found = self.on("#report", f"[...node.shadowRoot.querySelectorAll({json.dumps(selector)})]"
                                   f".filter(node => node.checkVisibility()).map(node => {script})")
        return [plain(text) for text in found]

    def first_screen(self) -> Any:
        """Returns the headline with its figures and sentences, and the table's rows without inputs and links."""
        cells = "[...node.cells].map(cell => cell.textContent).filter(Boolean).join(' | ')"
        return self.in_report("h1, .cards b, .lead p"), self.in_report("tbody tr", cells)

    def controls(self) -> Any:
        return self.on("#changes .fields", "[...node.querySelectorAll('[name]')].filter(one => one.checkVisibility())"
                                           ".map(one => one.name.split('.').at(-1))")

    def memory_bar(self) -> Any:
        """Returns the width of each part of the bar, as a share of the capacity."""
        widths = self.on(".meter", "[...node.children].map(one => [one.className, one.getBoundingClientRect().width])")
        return {name: width / widths[-1][1] for name, width in widths}

    def commands(self) -> str:
        """Unfolds the commands of the answer, and returns them."""
        self.on("#terminal", "node.open = true")
        return self.text("#command pre")

    def terminal_answer(self) -> Any:
        """Runs the commands that the page shows, and returns the JSON output of the last one."""
        return json.loads(self.shell(self.commands() + " --json"))

    def text(self, selector: str) -> str:
        return plain(self.on(selector, "(node.shadowRoot ?? node).textContent"))

    def rows(self) -> Any:
        return self.on("#compared tbody",
                       "[...node?.rows ?? []].map(row => [...row.cells].map(cell => cell.innerText))")

    def copy(self, block: str) -> str:
        self.click(block + " button")
        eventually(lambda: self.text(block + " button") == "Copied")
        return str(self.page.value("navigator.clipboard.readText()"))

    def audit(self, name: str) -> None:
        """Checks the page with axe, and that nothing is cut off: narrow and dark, then wide and light."""
        if not self.page.value("'axe' in window"):
            self.page.value(pathlib.Path(str(AXE)).read_text())
        # A script is captured in a terminal, so the advice to capture it again stays a command.
        self.assertEqual([text for text in self.page.terminal_text() if "capture it again" not in text], [], name)
        for width, scheme in ((500, "dark"), (1280, "light")):
            self.page.resize(width)
            self.page.prefer(scheme)
            self.page.value("new Promise(requestAnimationFrame)")
            if SCREENSHOTS:
                pathlib.Path(SCREENSHOTS, f"{name}-{width}.png").write_bytes(self.page.screenshot())
            self.page.value(UNFOLD.format("true"))
            self.assertEqual(self.page.cut_off(), [], (name, width))
            self.page.value(UNFOLD.format("false"))
            # The form is the same at both widths, and its colors are checked in both schemes on the first page.
            skipped = "#question, #command" if width == 500 and name != "welcome" else "#none"
            found = self.page.value(f"axe.run({{exclude: ['{skipped}']}}, {{resultTypes: ['violations']}}).then("
                                    "all => all.violations.map(v => [v.impact, v.id, v.nodes[0].html]))")
            self.assertEqual([one for one in found if one[0] in ("serious", "critical")], [], (name, scheme))

    def test_models_and_clusters_are_searched_and_current_ones_come_first(self) -> None:
        self.begin()
        self.click("#limits summary")
        names = "[...node.querySelectorAll('input')].filter(box => box.checkVisibility()).map(box => box.value)"
        self.on("#filter", "node.focus()")
        self.page.type("H100")
        found = self.on("#candidates", names)
        self.assertEqual((found[0], "aws-p5" in found, "dgx-b200" in found), ("dgx-h100", True, False))
        self.on("#model-search", "node.focus()")
        self.page.type("llama 70b")
        self.assertEqual(self.on("#model-choices", "[...node.children].map(one => one.firstChild.data)")[:2],
                         ["llama3.1-70b", "llama2-70b"])
        self.audit("welcome")
        self.page.press("ArrowDown", 40)
        self.page.press("Enter", 13)
        self.assertIn("Llama 2 70B", self.text("#about-model"))

    def test_names_are_those_of_the_command_line_and_an_unknown_one_is_not_submitted(self) -> None:
        self.begin()
        self.click("[value=given]")
        self.fill({"model": "20b"})
        self.assertIn("20b is dense", self.text("#about-model"))
        self.type_into("#model-search", "Lama-9")
        self.click("#predict")
        eventually(lambda: "Lama-9" in self.on("#model-search", "node.validationMessage"))
        self.fill({"topology": "RTX 3060", "job": "lora"})
        self.click("#predict")
        self.assertEqual((self.on("#model-search", "node.value"), self.page.value("location.hash")), ("Lama-9", ""))
        # A typed model name takes effect without pressing Enter.
        self.type_into("#model-search", "meta-llama/Llama-3.2-1B-Instruct")
        self.click("#predict")
        eventually(lambda: self.page.value("location.hash"))
        self.wait()
        self.fill({"training.seq_len": "1k"})
        self.assertIn("Llama 3.2 1B on 1 x RTX 3060", self.text("#headline"))
        self.assertEqual(self.terminal_answer()["seq_len"], 1024)

    def test_a_plan_is_found_changed_compared_and_launched(self) -> None:
        self.begin()
        self.click("[value=given]")
        self.fill({**SMALL, "model": "llama3.2-1b"})
        self.click("#search")
        self.audit("search")
        best, second = self.terminal_answer()["plans"][:2]
        self.assertEqual(self.in_report("h1"), self.shell(self.commands()).splitlines()[:1])
        self.click(f"[slot=row-{second['row']}] [value=plan]")
        self.assertIn(step_text(second), self.text("#headline"))
        self.assertEqual(self.text("#opened"), f"Row {second['row']} of the search")
        self.click("#views [value=search]")
        self.click(f"[slot=row-{best['row']}] [value=plan]")
        self.assertIn("Recommended", self.text("#opened"))
        self.assertEqual({"tp", "pp", "schedule", "nic_bandwidth"} & set(self.controls()), {"tp", "pp"})
        self.fill({"plan.zero_stage": "1", "plan.overlap_param_gather": "true"})
        self.fill({"plan.zero_stage": "0"})
        self.assertIn("overlap param. gather off", self.text("#followed"))
        self.assertIn("and it fits", self.text("#headline"))
        self.click("#reset-plan")
        self.fill({"plan.pp": "2", "plan.schedule": "interleaved"})
        self.assertIn("virtual stages 2", self.text("#followed"))
        self.click("#keep-plan")
        for part in ("Pipeline timeline", "Memory of each stage", "stage 1 of 2"):
            self.assertIn(part, self.text("#report"))
        self.audit("plans")

        self.commands()
        expected = json.loads(self.shell(self.copy("#command") + " --json --report expected.html"))
        best, changed = self.rows()
        self.assertIn(step_text(expected), self.text("#headline"))
        time, cost = (plain(cell).strip() for cell in changed[3:])
        self.assertIn(f"{time} and {cost}, at", self.text("#report"))
        self.assertNotEqual(best[2], changed[2])
        self.click("#downloads button")
        eventually((self.folder / "report.html").exists)
        self.assertEqual((self.folder / "report.html").read_text(), (self.folder / "expected.html").read_text())

        self.click("#views [value=launch]")
        self.assertIn("--pipeline-model-parallel-size 2", self.copy("#script"))
        self.audit("launch")
        address = self.page.value("location.href")
        self.assertNotIn(self.key, address)
        self.visit(address)
        self.assertEqual(self.rows(), [best, changed])
        self.assertEqual(self.on("#model-search", "node.value"), "llama3.2-1b")
        self.click("#compared td button")
        self.assertEqual(self.rows(), [])
        self.page.value("history.back()")
        eventually(lambda: self.rows() == [best, changed])

    def test_seeded_questions_have_the_figures_of_their_commands(self) -> None:
        self.begin()
        for seed in sampled(range(30)):
            pick = random.Random(seed).choice
            job, ask = pick(["pretrain", "full", "lora", "qlora"]), pick(["predict", "search"])
            work = {"tokens": pick(["2B", "300,000,000"])} if job == "pretrain" else {
                "samples": pick(["5k", "20,000"]), "mean-length": pick(["200", "350"])}
            flags = {"model": pick(["smollm2-135m", "qwen3-0.6b"]), "topology": pick(["dgx-h100", "a100", "4090"]),
                     "gpus": pick("124"), "seq-len": pick(["1k", "2048"]), "price": pick(["$2.10", "0.4"]), **work}
            with self.subTest(job=job, ask=ask, **flags):
                self.visit(f"{self.origin}/#job={job}&cluster=given&ask={ask}&view=plan&{urlencode(flags)}")
                typed = [f"--{name}='{value}'" for name, value in flags.items()] + [f"--{job}"] * job.endswith("lora")
                direct = json.loads(self.shell(f"stepcast {ask} {' '.join(typed)} --json"))
                best, pasted = direct.get("plans", [direct])[0], self.terminal_answer()
                self.assertIn(step_text(best), self.text("#headline"))
                self.assertEqual((pasted["step_time_s"], pasted["run"]["rent_usd"]),
                                 (best["step_time_s"], best.get("run_rent_usd") or best["run"]["rent_usd"]))

    def test_a_served_plan_with_dp_is_edited_and_an_owned_cluster_has_a_cost(self) -> None:
        job = {"model": "gpt2-small", "topology": "dgx-h100", "stack": "megatron-core", "plan": {},
               "training": {"global_batch_size": 8, "seq_len": 1024}, "run": {"tokens": "10B"}}
        self.begin(json.dumps(job), "--set", "plan.dp=8", "--set", "topology.price_per_gpu_hour=null")
        self.fill({"plan.tp": "2"})
        edited = self.terminal_answer()
        self.assertEqual((edited["tp"], edited["dp"]), (2, 4))
        self.assertEqual(plain(self.rows()[-1][-1]).strip(), f"{edited['run']['owned_cost_usd']:.3g} USD")

    def test_an_uploaded_model_is_fine_tuned(self) -> None:
        self.begin()
        (self.folder / "config.json").write_text(json.dumps(CONFIG))
        self.page.upload("#upload", self.folder / "config.json")
        eventually(lambda: self.on("#model-search", "node.value") == "Uploaded config.json")
        self.click("[value=given]")
        for job, flag in (("full", ""), ("lora", "--lora"), ("qlora", "--qlora")):
            self.fill({"job": job, "topology": "rtx4090-1", "samples": "2k"})
            self.click("#search")
            self.click("#views [value=launch]")
            self.assertEqual(self.text("#script pre"), self.shell(
                f"stepcast search --model config.json --topology rtx4090-1 --samples 2k --mean-length 500 {flag}"
                " --launch"))
        self.visit(self.page.value("location.href"))
        self.click("#views [value=plan]")
        self.assertIn("and it fits", self.text("#headline"))

    def choose_candidates(self, *names: str) -> None:
        self.click("#limits summary")
        for name in names:
            self.click(f"#candidates [value={name}]")

    def test_a_new_price_reorders_the_clusters_as_a_new_search_does(self) -> None:
        self.begin()
        self.click("#search")
        self.assertIn("Enter a deadline", self.on("[name=deadline]", "node.validationMessage"))
        self.choose_candidates("dgx-h100", "mi300x-8x400")
        self.click("summary:has(+ #quotes)")
        self.type_into("#quotes [data-cluster=dgx-h100]", "$2.50")
        self.fill({"model": "llama3.2-1b", "tokens": "100B", "deadline": "10d"})
        self.click("#search")
        expected = self.terminal_answer()
        self.assertIn("{}: about {} and {}.".format(*self.first_screen()[0]), expected["summary"])
        self.assertEqual(expected["recommendation"]["price_per_gpu_hour_usd"], 2.5)
        # The other cluster keeps the range of its list price.
        self.assertEqual(["market_low_usd_per_gpu_hour" in offer for offer in expected["offers"]], [False, True])
        self.audit("clusters")

        price, searches = "#report [data-cluster=mi300x-8x400]", self.children()
        self.type_into(price, "free")
        self.assertIn("Enter a price", self.on(price, "node.validationMessage"))
        self.type_into(price, "1")
        self.page.type(".20")  # The field keeps its focus and its cursor when the rows move.
        self.wait()
        headline, rows = self.first_screen()
        self.assertRegex(" ".join(headline), r"^Rent \d+ x MI300X.* ROCm .* NVIDIA choice is \d+ x H100 in row")
        self.assertEqual((self.children(), self.on(":focus", "node.value")), (searches, "1.20"))
        self.audit("repriced")
        self.visit(self.page.value("location.href"))
        self.assertEqual(self.first_screen(), (headline, rows))
        for row in expected["plans"]:
            self.click(f"[slot=row-{row['row']}] [value=plan]")
            self.assertIn(row["label"] + step_text(row), self.text("#headline"))
            self.assertIn(f"at {1.2 if row['vendor'] == 'amd' else 2.5:.2f} USD per GPU hour", self.text("#report"))
            self.click("#views [value=search]")
        self.click("#search-again")
        # A search may also find a better number of GPUs for the new winner, which changes the numbers of the rows.
        self.assertIn("MI300X", self.first_screen()[0][0])
        self.assertIn(rows[0].split(" | ")[1:], [row.split(" | ")[1:] for row in self.first_screen()[1]])
        self.click("[slot=row-2] [value=launch]")
        self.assertIn("--micro-batch-size", self.text("#script"))

    def test_the_button_and_then_the_choice_its_saving_and_one_chart_are_in_view(self) -> None:
        self.begin()
        self.choose_candidates("dgx-h100")
        self.click("#rental summary")
        self.fill({"model": "llama3.2-1b", "tokens": "20B", "deadline": "3d", "setup-time": "30min",
                   "min-rental": "2h", "value-per-day": "1k"})
        for size in ((390, 664), (1280, 900)):
            self.page.resize(*size)
            self.page.value("scrollTo(0, 0)")
            self.assertTrue(self.page.is_in_view("#search"), size)
        self.click("#search")
        answer = self.terminal_answer()
        first = answer["recommendation"]
        self.assertEqual((first["setup_s"], answer["value_per_day_usd"]), (1800, 1000))
        self.assertIn("--min-rental 2h", self.commands())
        self.assertEqual(self.page.terminal_text(), [])
        ends = self.in_report("h1, .cards, .saving, svg, thead", "String(node.getBoundingClientRect().bottom)")
        self.assertEqual((len(ends), sorted(ends, key=float)), (5, ends))
        self.assertLess(float(ends[3]), 900)
        # The saving leads to the answer that it promises, or to a better one.
        promised = re.search(r"and ([\d.]+) USD", self.in_report(".saving p")[0])
        assert promised
        self.click("[slot=saving]")
        rows = [row for row in self.terminal_answer()["plans"] if row["label"] == first["label"]]
        self.assertLess(rows[0]["cost_usd"], 1.01 * float(promised[1]))

    def test_a_quote_keeps_the_rest_of_the_catalog_and_its_sizes(self) -> None:
        self.begin()
        self.fill({"model": "qwen3-0.6b", "job": "lora", "samples": "2M", "deadline": "1d", "vendor": "nvidia"})
        self.click("summary:has(+ #quotes)")
        self.type_into("#quotes [data-cluster=dgx-h100]", "20")
        self.click("#search")
        best = json.loads(self.shell("stepcast search --model qwen3-0.6b --lora --samples 2M --mean-length 500"
                                     " --deadline 1d --vendor nvidia --json"))["recommendation"]
        self.assertIn("RTX", best["label"])
        self.assertIn(best["label"], self.in_report("h1")[0])

    def test_a_vendor_limits_the_clusters_and_a_price_can_meet_the_budget(self) -> None:
        self.begin()
        self.choose_candidates("dgx-h100", "mi300x-8x400")
        self.fill({"model": SMALL["model"], "tokens": "1B", "deadline": "2d", "budget": "1", "vendor": "amd"})
        self.click("#search")
        self.assertRegex(" ".join(self.first_screen()[0]), "^No choice meets the limits Nothing finishes")
        self.assertEqual([row for row in self.first_screen()[1] if "MI300X" not in row], [])
        self.click("#views [value=plan]")
        self.assertEqual(self.text("#opened"), "Closest: 1 x MI300X")
        self.click("#views [value=search]")
        [search] = self.children()
        os.kill(int(search.name), signal.SIGKILL)  # The page must then search again.
        self.type_into("#report [data-cluster]", "0.5")
        self.assertRegex(" ".join(self.first_screen()[0]), r"^Rent \d x MI300X .* 0\.\d+ USD >?9\d %")
        self.fill({"job": "lora"})
        self.assertIn("previous", self.text("#stale"))

    def test_a_row_does_not_inherit_the_memory_savings_of_the_winner(self) -> None:
        self.begin()
        self.visit(self.origin + "/#model=qwen3-4b&job=full&samples=2k&mean-length=1500&cluster=find&deadline=2d"
                   "&value-per-day=0&topologies=rtx5090-1&topologies=dgx-h200&ask=search")
        first, *others = self.terminal_answer()["plans"]
        second = next(row for row in others if row["offer"] == "dgx-h200")
        self.click(f"[slot=row-{second['row']}] [value=plan]")
        self.assertEqual(set(first["settings"]) - set(second["settings"]), {"training.optimizer=adam_8bit"})
        self.assertIn(step_text(second), self.text("#headline"))

    def test_networks_are_compared_at_their_prices_and_each_row_opens(self) -> None:
        self.begin()
        self.click("[value=network]")
        self.fill({"model": SMALL["model"], "gpus": "64", "quote.ethernet": "$2.6M"})
        self.click("#search")
        headline, rows = self.first_screen()
        first, second = (row for row in rows if row[0].isdigit())  # The other tables have levels and parts.
        self.assertEqual(self.in_report("img", "String(node.naturalWidth > 300)"), ["true"])
        self.assertRegex(headline[0], "^Choose InfiniBand")
        self.assertRegex(second, r"^2 \| Ethernet .* 2\.6 M USD")
        self.assertIn("failed uplink", self.in_report("th"))
        self.audit("networks")
        self.click("[slot=row-2] [value=plan]")
        self.assertRegex(self.text("#opened"), "^Ethernet")
        self.assertIn("nccl-roce", self.text("#report"))
        for name in ("infiniband", "ethernet"):
            self.click(f"[value={name}]")
        self.click("#networks + details summary")
        self.fill({"gpus": "16", "vary.oversubscription": "1, 4", "switch_price": "1M"})
        self.click("#search")
        first = next(row for row in self.first_screen()[1] if row[0].isdigit())
        self.assertRegex(first, r"4:1 oversubscribed .* 9\.\d+ M USD")  # It has nine switches.

    def test_rl_is_compared_searched_and_launched(self) -> None:
        self.begin()
        self.choose_candidates("dgx-h100", "dgx-h200")
        self.fill({"model": "qwen3-0.6b", "job": "rl", "prompts": "8", "samples-per-prompt": "4",
                   "response-length": "100", "max-response-length": "1k", "rl-steps": "20", "deadline": "2d"})
        self.click("#search")
        last = self.terminal_answer()["plans"][-1]
        self.click(f"[slot=row-{last['row']}] [value=plan]")
        self.assertIn(last["label"] + step_text(last), self.in_report("h1")[0])
        self.click("[value=given]")
        self.fill({"job": "rl-lora", "gpus": "2"})
        self.click("#search")
        self.audit("rl")
        step = self.first_screen()[1][1].split(" | ")[1]
        self.click("[slot=row-2] [value=plan]")
        self.assertIn(f": {step} per step", self.in_report("h1")[0])
        self.click("#views [value=launch]")
        self.assertIn("lora_rank", self.text("#script"))

    def test_an_uploaded_log_corrects_the_prediction(self) -> None:
        self.begin()
        self.click("[value=given]")
        self.fill(SMALL)
        self.click("#predict")
        before = self.terminal_answer()
        runs, batch = self.folder / "runs", before["global_batch_size"]
        runs.mkdir()
        (runs / "mine.json").write_text(json.dumps({
            "model": SMALL["model"], "topology": "dgx-h100", "num_gpus": 2, "stack": "megatron-core",
            "plan": {"zero_stage": 1, "micro_batch_size": before["micro_batch_size"]},
            "training": {"global_batch_size": batch, "seq_len": 1024}}))
        # The log needs several requests.
        (runs / "mine.log").write_text("".join(
            f" iteration {step}/ 999 | consumed samples: {batch * step} | elapsed time per iteration (ms): "
            f"{1400 * before['step_time_s']:.1f} | global batch size: {batch} | lm loss: 9.8E+00 |\n"
            for step in range(1, 999)))
        self.click("#measured summary")
        self.upload("#upload-runs", "#about-runs", runs / "mine.log", runs / "mine.json")
        self.click("#predict")
        after = self.terminal_answer()
        self.assertGreater(after["expected_step_time_s"], 1.1 * before["expected_step_time_s"])
        self.assertIn(step_text(after), self.text("#headline"))
        # Names in any script are kept, and those that differ only in punctuation stay apart.
        files = [runs / name for name in ("实验甲.log", "实验乙.log", "a b.log", "a_b.log", "a b.json", "a_b.json")]
        for file in files:
            file.write_text("{}")
        self.upload("#upload-runs", "#about-runs", *files)
        self.assertEqual(self.text("#about-runs"), "实验甲.log, 实验乙.log, a_b.log, 2_a_b.log, a_b.json, 2_a_b.json")
        (runs / "train.sh").write_text("true")
        self.upload("#upload-runs", "#about-runs", runs / "train.sh")
        self.assertIn("Not uploaded", self.text("#about-runs"))

    def test_an_uploaded_step_is_compared_and_predicted(self) -> None:
        self.begin()
        self.upload("#upload-capture", "#about-model", RECORDS / "ddp.json", RECORDS / "ddp.capture.gz")
        self.choose_candidates("dgx-h100", "dgx-h200", "dgx-b200")
        self.fill({"tokens": "1B", "deadline": "2d"})
        self.click("#search")
        self.assertIn("Not possible: dgx-b200", " ".join(self.in_report("p")))
        self.audit("capture")
        self.click("#report [aria-label$=H200][value=plan]")
        for part in ("dgx-h200", "--seq-len 512 --batch-size 4"):
            self.assertIn(part, self.text("#report"))
        self.click("[value=given]")
        self.click("#predict-capture")
        self.fill({"num_gpus": "16"})
        expected = json.loads(self.shell(f"stepcast predict {RECORDS}/ddp.json --gpus 16 --json"))
        self.assertIn(step_text(expected), self.text("#headline"))
        self.assertNotIn(str(self.folder), self.text("#answer"))

    def test_errors_are_explained_and_can_be_repaired(self) -> None:
        self.begin()
        self.click("[value=given]")
        self.fill({**SMALL, "model": "llama3.1-8b", "gpus": "4", "tokens": "many"})
        self.click("#predict")
        self.assertIn("many", self.text("#problem"))
        self.assertEqual(self.on("[aria-invalid]", "node.name"), "tokens")
        self.fill({"tokens": "1e9"})
        self.click("#predict")
        self.assertEqual(self.text("#opened"), "Default plan")
        # An edit keeps the rest of that plan.
        self.fill({"training.seq_len": "2k"})
        self.assertEqual(self.on('[name="plan.tp"]', "node.value"), "2")

    def test_one_gpu_has_few_controls_and_its_memory_bar_follows_each_edit(self) -> None:
        self.begin()
        self.click("#welcome a[href*=qlora]")
        eventually(lambda: self.on("[name=job]", "node.value") == "qlora")
        self.wait()
        self.assertEqual(self.controls(),
                         ["micro_batch_size", "recompute", "offload", "global_batch_size", "seq_len", "precision"])
        self.audit("one-gpu")
        self.assertLess(self.on("#result", "node.getBoundingClientRect().bottom + scrollY"), 1600)
        before = self.memory_bar()
        self.fill({"plan.recompute": "none"})
        after = self.memory_bar()
        self.assertAlmostEqual(after["weights"], before["weights"], delta=0.01)
        self.assertEqual((before["activations"] < 0.5, after["activations"] > 1), (True, True))
        self.assertIn("does not fit", self.text("#headline"))
        self.assertNotRegex(self.text("#opened") + self.text("#headline") + "".join(self.rows()[1]), "Recommended|USD")
        self.audit("out-of-memory")
        self.click("#problem button")
        self.assertNotIn("does not fit", self.text("#headline"))
        # The Trainer has no pipeline on several GPUs either.
        self.fill({"model": "qwen3-0.6b", "topology": "h100", "gpus": "16"})
        self.click("#predict")
        self.assertEqual({"tp", "pp", "cp", "zero_stage", "nic_bandwidth"} & set(self.controls()),
                         {"zero_stage", "nic_bandwidth"})

    def test_a_search_shows_progress_and_is_canceled(self) -> None:
        self.begin()
        self.click("[value=given]")
        self.fill(LARGE)
        self.on("#search", "node.click()")
        eventually(lambda: "plans" in self.text("#progress"))
        [child] = self.children()
        os.kill(int(child.name), signal.SIGSTOP)  # The search can now end only by being canceled.
        self.audit("progress")
        self.click("#cancel")
        eventually(lambda: not child.exists())
        self.assertIn("Canceled", self.text("#problem"))
        self.on("#search", "node.click()")
        eventually(lambda: "plans" in self.text("#progress"))
        [child] = self.children()
        os.kill(int(child.name), signal.SIGSTOP)
        self.page.open("about:blank")
        eventually(lambda: not child.exists())

    def test_a_served_scenario_is_changed_by_keyboard_and_its_name_stays_text(self) -> None:
        name = "</style><img src=x onerror=alert(1)>'$(false)"
        self.begin("live-tiny-dp2", "--set", "model.name=" + name, "--set", "plan.micro_batch_size=2")
        self.assertIn(name, self.text("#headline"))
        self.assertIn(name, self.text("#report"))
        self.assertIn("Microbatch size", [label.strip() for label in self.page.names("combobox")])
        self.on("#answer", "node.focus()")
        eventually(lambda: self.page.press("Tab", 9) or self.on(":focus", "node?.name") == "plan.micro_batch_size")
        self.page.press("ArrowUp", 38)
        self.wait()
        self.assertEqual(self.on(":focus", "node.name"), "plan.micro_batch_size")
        expected = self.terminal_answer()
        self.assertEqual((expected["model"], expected["micro_batch_size"]), (name, 1))

    def test_a_bookmark_continues_once_the_tab_has_the_key(self) -> None:
        self.begin()
        self.page.value("sessionStorage.clear()")
        self.visit(self.origin + "/#model=gpt2-small&cluster=given&topology=dgx-h100&ask=predict")
        self.assertIn("access key", self.text("#problem"))
        self.assertIn("403", self.page.errors.pop())
        self.visit(self.address)
        self.assertIn("--model gpt2-small", self.commands())


if __name__ == "__main__":
    unittest.main()
