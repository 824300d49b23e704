"""The documents against the program and the source tree; tools/contributing.md has the conventions.

STEPCAST_BINARY is the program under test. STEPCAST_UPDATE_GOLDEN=1 rewrites the generated pages and example output.
"""
import concurrent.futures
import functools
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest
from typing import Any

import manual_tables

ROOT = pathlib.Path(__file__).resolve().parents[2]
MANUAL = ROOT / "tools/manual"
STEPCAST = pathlib.Path(os.environ["STEPCAST_BINARY"]).resolve()
FOLDERS = ("sim", "kernels", "models", "topologies", "scenarios", "tests", "tools", ".ci")
FENCE = re.compile(r"^```([^\n]*)\n(.*?)^```$", re.M | re.S)
# This matches a fence, and the generated table after it if it is a `console keys` fence.
EXAMPLE = re.compile(r"^```(?P<info>(?P<keys>console keys)?[^\n]*)\n(?P<body>.*?)^```$"
                     r"(?(keys)(?:\n(?:\n\|[^\n]*)+)?)", re.M | re.S)
COMMAND = re.compile(r"^\$ ((?:.*\\\n)*.*)", re.M)
LINK = re.compile(r"\]\((?!https?:)([^)#]*)#?([^)]*)\)")
GENERATED = re.compile(r"^<!-- .*?^<!-- end.*?-->$", re.M | re.S)
# Recommendations state the age of prices, so the examples always run on this day.
TODAY = "2026-12-29"
DEVELOPER_PAGES = [ROOT / "sim/architecture.md", ROOT / "sim/apps/fit/refitting.md", ROOT / "tools/contributing.md"]
PAGES = [ROOT / "README.md", *sorted(MANUAL.glob("*.md")), *DEVELOPER_PAGES]
DOCUMENTS = [ROOT / "README.md", *sorted(file for folder in FOLDERS for file in (ROOT / folder).rglob("*.md"))]
# These are the terms that readers search the index for.
TERMS = ("MoE", "MFU", "activation checkpointing", "gradient accumulation", "straggler", "GQA", "distillation", "FSDP",
         "ZeRO", "ECMP", "GEMM", "hybrid", "AMD", "failures", "energy", "placement", "stepcast jobs")


@functools.cache
def stepcast(*arguments):
    return subprocess.run([STEPCAST, *arguments], capture_output=True, text=True, check=True).stdout


def commands():
    return re.findall(r"^  (\S+) ", stepcast("--help-all").split("Usage:")[1], re.M)


def command_reference():
    return manual_tables.command_reference({name: stepcast(name, "--help-all") for name in commands()})


def parts_table(parts: list[dict[str, Any]]) -> str:
    rows = [[f"`{part['name']}`", part["type"], part["description"], part["summary"], f"{part['price_usd']:,.0f}",
             part.get("price_valid_on", "assumed"), part.get("price_source", "")] for part in parts]
    header = [["name", "type", "description", "figures", "USD", "date", "source"], [*["---"] * 4, "--:", "---", "---"]]
    return "\n".join("| " + " | ".join(row) + " |" for row in header + rows)


def catalog():
    def section(category, names):
        if category == "parts":
            return parts_table(listed["part_details"])
        if category not in ("stacks", "schedules", "optimizers", "site_methods", "gossip_graphs", "compressors"):
            return ", ".join(f"`{name}`" for name in names)
        return manual_tables.listing_table(stepcast("list", category, "--all").split("\n", 1)[1]).rstrip()
    listed = json.loads(stepcast("list", "--json"))
    return "\n".join(f"## {category}\n\n{section(category, names)}\n" for category, names in listed.items()
                     if isinstance(names, list) and not category.endswith(("_details", "warnings", "coded_notes")))


def publishers() -> str:
    """Returns the projects behind each fit, since packages do not install the page that has the details."""
    rows = []
    for section in (ROOT / "sim/apps/fit/sources.md").read_text().split("\n## ")[1:]:
        links = dict(re.findall(r"(\[[^]]+\])(\(https:[^)]+\))", section))
        rows.append([section.splitlines()[0], ", ".join(name + address for name, address in links.items())])
    return manual_tables.table(["measurements", "published by"], rows) + "\n"


def model_types():
    """Returns the text models that the Hugging Face reader has in its tables."""
    folder = MANUAL.parents[1] / "sim" / "model" / "huggingface"
    families = (folder / "families.cpp").read_text().split("kFamilies[] =")[1].split("};")[0]
    rows = re.findall(r'^    \{"([^"]+)"', families, re.M) + re.findall(
        r'\{"(\w+)", &HybridReader', (folder / "hybrids.cpp").read_text())
    return ", ".join(sorted(" ".join(rows).split())) + "\n"


def with_examples_run(page):
    """Returns the page with the output that its console examples have now, and the commands that failed."""
    failures = []
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name, "work")
        shutil.copytree(MANUAL / "examples", folder)
        pathlib.Path(name, "stepcast").symlink_to(STEPCAST)

        def run(script):
            if "--today" not in script:
                script = script.replace("--deadline", f"--today {TODAY} --deadline")
            done = subprocess.run(["bash", "-ec", script], cwd=folder, text=True, capture_output=True, timeout=300,
                                  env={**os.environ, "PATH": f"{name}:{os.environ['PATH']}", "XDG_CACHE_HOME": name})
            # Standard error may hold progress, which depends on the clock. A pipe hides the exit code, not the output.
            shows_error = "|| true" in script
            output = done.stdout + (done.stderr if shows_error else "")
            if done.returncode != 0 or ("|" in script and not output):
                failures.append(f"{page.name}: {script}\n{done.stderr}")
            return output.replace(f"{ROOT}/", "")

        def run_json(script: str, keys: list[str]) -> dict[str, Any]:
            document = json.loads(run(script) or "{}")
            selected = {key: value for key, value in document.items() if key in keys or not keys}
            if not selected:
                failures.append(f"{page.name}: {script} writes none of {keys}")
            return selected

        def update(fence):
            info, body = fence["info"].split(), fence["body"]
            lines = COMMAND.findall(body)
            if fence["keys"]:
                table = manual_tables.key_table([run_json(line, info[2:]) for line in lines])
                return f"```{fence['info']}\n{body}```\n\n{table.rstrip()}"
            if info == ["console"]:
                return "```console\n" + "".join(f"$ {line}\n{run(line)}" for line in lines) + "```"
            if len(info) == 2 and info[1] != "norun":
                (folder / info[1]).write_text(body)
            elif info == ["sh"]:
                run(body)
            return fence.group(0)
        return EXAMPLE.sub(update, page.read_text()), failures


def without_fences(document):
    return FENCE.sub("", document.read_text())


def count_words(text):
    return len(re.findall(r"\S*\w\S*", text))


def hand_written(page):
    """Returns the text of a page with its examples, but without their output and without generated blocks."""
    def without_output(fence):
        info, body = fence.groups()
        return "\n".join(COMMAND.findall(body)) if info.startswith("console") else body
    return FENCE.sub(without_output, GENERATED.sub("", page.read_text()))


def anchors_of(document):
    headings = re.findall(r"^#+ (.*)", without_fences(document), re.M)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


class Manual(unittest.TestCase):
    maxDiff = None

    def assert_current(self, page, text):
        if os.environ.get("STEPCAST_UPDATE_GOLDEN"):
            page.write_text(text)
        self.assertEqual(page.read_text(), text, f"STEPCAST_UPDATE_GOLDEN=1 tools/test tools updates {page.name}")

    def test_examples_run_and_show_their_output(self):
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            for page, (text, failures) in zip(PAGES, pool.map(with_examples_run, PAGES)):
                with self.subTest(page.name):
                    self.assertEqual(failures, [])
                    self.assert_current(page, text)

    def test_generated_pages_are_current(self):
        for file, name, content in (("commands.md", "commands", command_reference()),
                                    ("refitting.md", "publishers", publishers()),
                                    ("catalog.md", "catalog", catalog()), ("models.md", "model_types", model_types())):
            page = MANUAL / file
            marker = f"<!-- generated: {name} -->\n"
            with self.subTest(name):
                before, rest = page.read_text().split(marker)
                self.assert_current(page, before + marker + content + rest[rest.index("<!-- end -->\n"):])

    def test_command_reference_has_every_flag(self) -> None:
        flags = {flag for name in commands() for flag in re.findall(r"--[\w-]+", stepcast(name, "--help-all"))}
        self.assertEqual(flags - set(re.findall(r"--[\w-]+", command_reference())), set())

    def test_commands_that_are_not_run_have_their_flags(self):
        unknown = []
        for page in PAGES:
            scripts = [body for info, body in FENCE.findall(page.read_text()) if info == "sh norun"]
            scripts += re.findall(r"`(stepcast [^`]*)`", without_fences(page))
            lines = "\n".join(scripts).replace("\\\n", "")
            for command, rest in re.findall(r"\bstepcast ([a-z][a-z-]*)\b([^|#;&\n]*)", lines):
                known = re.findall(r"--[\w-]+", stepcast(command, "--help-all")) if command in commands() else None
                flags = re.findall(r"(?<!\S)--[\w-]+", re.sub(r'"[^"]*"| -- .*', "", rest))
                if known is None or set(flags) - set(known):
                    unknown.append(f"{page.name}: stepcast {command}{rest}")
        self.assertEqual(unknown, [])

    def test_links_and_paths_exist(self):
        missing = []
        for document in DOCUMENTS:
            text = without_fences(document)
            for path, anchor in LINK.findall(text):
                target = document.parent / path if path else document
                if not target.exists() or (anchor and anchor not in anchors_of(target)):
                    missing.append(f"{document.relative_to(ROOT)}: {path}#{anchor}")
            for path in re.findall(rf"`((?:{'|'.join(FOLDERS)})/[\w./*-]*)[` ]", text):
                if not any(any(folder.glob(path.rstrip("/"))) for folder in (ROOT, document.parent)):
                    missing.append(f"{document.relative_to(ROOT)}: {path}")
        self.assertEqual(missing, [])

    def test_links_of_the_manual_stay_inside_it(self) -> None:
        # Packages install the manual without the source tree.
        outside = [f"{page.name}: {path}" for page in sorted(MANUAL.glob("*.md"))
                   for path, _ in LINK.findall(without_fences(page))
                   if not (MANUAL / path).resolve().is_relative_to(MANUAL)]
        self.assertEqual(outside, [])

    def test_symbols_exist_and_sources_name_existing_pages(self):
        sources = {file: file.read_text(errors="replace") for folder in ("sim", "kernels", "tools", "tests")
                   for file in (ROOT / folder).rglob("*") if file.suffix in (".h", ".cpp", ".cu", ".py")}
        words = set(re.findall(r"\w+", "\n".join(sources.values())))
        missing = [f"{document.relative_to(ROOT)}: {symbol}" for document in DOCUMENTS
                   for symbol in re.findall(r"`(\w+(?:::\w+)+(?:\(\))?|\w+\(\))`", without_fences(document))
                   if not set(re.findall(r"\w+", symbol)) <= words]
        missing += [f"{file.relative_to(ROOT)}: {page}" for file, text in sources.items()
                    for page in re.findall(rf"\b(?:{'|'.join(FOLDERS[:-1])})/[\w/-]+\.md", text)
                    if not (ROOT / page).exists()]
        self.assertEqual(missing, [])

    def test_index_leads_to_every_page_and_term(self):
        rows = re.findall(r"^\| \[\w.*?\]\((.*?)\) \|(.*)", (MANUAL / "README.md").read_text(), re.M)
        self.assertCountEqual(["README.md", *(page for page, _ in rows)], [page.name for page in MANUAL.glob("*.md")])
        for term in TERMS:
            pages = [page for page, topics in rows if term.lower() in topics.lower()]
            self.assertTrue(any(term.lower() in (MANUAL / page).read_text().lower() for page in pages), term)

    def test_the_page_on_releases_has_this_version(self) -> None:
        self.assertIn(f"describes version {stepcast('--version').split()[1]}.", (MANUAL / "install.md").read_text())

    def test_manual_has_at_most_forty_pages(self) -> None:
        self.assertLessEqual(len(list(MANUAL.glob("*.md"))), 40)

    def test_readme_is_short(self):
        # Generated output does not count, since the program decides its length.
        self.assertLessEqual(count_words(hand_written(ROOT / "README.md")), 700)

    def test_readme_shows_whole_answers(self) -> None:
        self.assertEqual([line for line in COMMAND.findall((ROOT / "README.md").read_text()) if "|" in line], [])

    def test_readme_has_the_blind_errors_of_the_manual(self) -> None:
        def rows(page: pathlib.Path) -> list[list[str]]:
            """Returns the job, error, baseline, runs and release of each kind of job. The total is bold."""
            [table] = re.findall(r"^\| job \| median error .*\n.*\n((?:\|.*\n)+)", page.read_text(), re.M)
            return [line.split("|")[1:6] for line in table.splitlines() if "**" not in line]
        self.assertEqual(rows(ROOT / "README.md"), rows(MANUAL / "accuracy.md"))

    def test_architecture_names_every_module(self):
        declarations = "".join(file.read_text() for pattern in ("", "kernels/", "sim/**/")
                               for file in ROOT.glob(pattern + "CMakeLists.txt"))
        modules = re.findall(r"^ *stepcast_module\((\w+/[\w/]+)", declarations, re.M)
        page = (ROOT / "sim/architecture.md").read_text()
        self.assertTrue(modules)
        self.assertEqual([module for module in modules if f"`{module}/`" not in page], [])


if __name__ == "__main__":
    unittest.main()
