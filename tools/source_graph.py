"""Reads what depends on what: modules and groups from the CMake files, and a test's inputs from its own source."""

import re
from dataclasses import dataclass
from fnmatch import fnmatch
from functools import cache
from pathlib import Path
from typing import Iterable, Iterator

ROOT = Path(__file__).resolve().parents[1]
CPP = (".h", ".cpp", ".cu")


def is_within(file: str, paths: Iterable[str]) -> bool:
    """Returns whether `file` is one of `paths` or below one. A path may be a glob pattern."""
    return any(fnmatch(file, path) if "*" in path else f"{file}/".startswith(f"{path}/") for path in paths)


def cmake_calls(file: Path) -> Iterator[tuple[str, dict[str, list[str]]]]:
    """Yields each call of a stepcast_ function, with its arguments by keyword. Those before any have the key ""."""
    for function, words in re.findall(r"^ *stepcast_(\w+)\(([^)]*)\)", re.sub("#.*", "", file.read_text()), re.M):
        arguments: dict[str, list[str]] = {"": []}
        current = arguments[""]
        for word in words.split():
            if re.fullmatch("[A-Z]+", word):
                current = arguments[word] = []
            else:
                current.append(word)
        yield function, arguments


@dataclass
class Module:
    paths: list[str]  # Its folder comes first, and then its data.
    links: list[str]


@cache
def modules() -> dict[str, Module]:
    found: dict[str, Module] = {}
    for file in (file for folder in ("", "kernels/", "sim/**/") for file in ROOT.glob(folder + "CMakeLists.txt")):
        for function, arguments in cmake_calls(file):
            if function == "module":
                folder, *links = arguments[""]
                paths = ["sim/stepcast.*" if folder == "front" else folder, *arguments.get("DATA", [])]
                found[Path(folder).name] = Module(paths, links)
            elif function == "embed":
                paths.append(arguments[""][1])
    return found


@cache
def inputs_of_module(name: str) -> frozenset[str]:
    module = modules()[name]
    return frozenset(module.paths).union(*map(inputs_of_module, module.links))


def with_modules_below(paths: Iterable[str]) -> set[str]:
    """Adds the inputs of each module that has one of `paths`, or is inside one."""
    return set(paths).union(*(inputs_of_module(name) for name, module in modules().items() for path in paths
                              if is_within(path, module.paths[:1]) or is_within(module.paths[0], [path])))


@dataclass
class Group:
    name: str
    sources: set[str]
    narrow: list[str]
    suites: list[str]  # A suite is a folder of tests/, such as "plan", or a script, such as "tools/buying".


def groups() -> list[Group]:
    scripts = sorted(file.name.removesuffix("_test.py") for file in ROOT.glob("tests/tools/*_test.py"))
    found = []
    for _, arguments in cmake_calls(ROOT / "tests/groups.cmake"):
        own = [name for name in scripts if is_within(name, arguments.get("SCRIPTS", []))]
        scripts = [name for name in scripts if name not in own]
        sources = arguments.get("SOURCES", [])
        if sources == ["simulator"]:
            sources = list(inputs_of_module("front"))
        found.append(Group(arguments[""][0], set(sources), arguments.get("NARROW", []),
                           arguments.get("FOLDERS", []) + [f"tools/{name}" for name in own]))
    return found


@cache
def code_of(path: str) -> str:
    """Returns the text of a C++ or Python source without its comments, or "" for anything else."""
    file = ROOT / path
    if not file.is_file() or file.suffix not in (*CPP, ".py", ""):
        return ""
    text = file.read_text(errors="replace")
    if file.suffix in CPP:
        return re.sub(r"^ *//.*", "", text, flags=re.M)
    is_python = file.suffix == ".py" or "python" in text.partition("\n")[0]
    return re.sub(r'^ *#[^\n]*|^ *"""[^\n].*?"""$', "", text, flags=re.M | re.S) if is_python else ""


@cache
def entries_of(folder: Path) -> set[str]:
    names = {entry.name for entry in folder.iterdir()} if folder.is_dir() else set()
    return {name for name in names if folder != ROOT or not (name.startswith("build") or name == ".git")}


def existing_start(base: Path, path: str) -> list[str]:
    """Returns the longest start of `path` that exists in `base`, if there is one, relative to the repository."""
    found = base
    for name in path.strip("/").split("/"):
        if name not in entries_of(found):
            break
        found /= name
    return [] if found == base else [str(found.relative_to(ROOT))]


def meanings_of(path: str, folder: Path) -> list[str]:
    """Returns what a path in a source of `folder` may stand for. Its first component may be a variable."""
    for spelling in (path, path.partition("/")[2]):
        starts = [(len((ROOT / start).relative_to(base).parts), base == ROOT, start)
                  for base in (ROOT, ROOT / "tests", ROOT / "tools", folder)
                  for start in existing_start(base, spelling)]
        if starts:
            return [start[2] for start in starts if start[:2] == max(starts)[:2]]
    return []


@cache
def named_paths(path: str) -> set[str]:
    """Returns the files and folders that a source includes, imports or spells out. In doubt, a word is a path."""
    code, folder = code_of(path), (ROOT / path).parent
    # Operators and adjacent literals join the pieces of a path.
    code = re.sub(r'"\s+"', "", re.sub(r"""["']?\s/\s+f?["']""", "/", code))
    found = {start for word in set(re.findall(r"[\w./-]+", code)) if "/" in word for start in meanings_of(word, folder)}
    found.update(start for word in set(re.findall(r'"([\w.-]+)"', code)) for base in (ROOT, folder)
                 for start in existing_start(base, word))
    for name in re.findall(r"^ *(?:from|import) \.?(\w+)", code, re.M):
        for base in (folder, ROOT / "tools", ROOT / "tools/python", ROOT / "tests/oracles"):
            found.update(existing_start(base, name + ".py") or existing_start(base, name + "/__init__.py"))
    if path.endswith(".h"):
        found.update(existing_start(folder, Path(path).stem + ".cpp"))
    return {name.removesuffix("/__init__.py") for name in found}


@dataclass
class SuiteInputs:
    paths: set[str]
    runs_program: bool


@cache
def inputs_of_suite(suite: str) -> SuiteInputs:
    """Takes a suite, or any path below tests/."""
    own = f"tests/{suite}" if (ROOT / "tests" / suite).exists() else f"tests/{suite}_test.py"
    left = {str(file.relative_to(ROOT)) for file in (ROOT / own, *(ROOT / own).rglob("*"))
            if file.suffix in CPP or file.name.endswith("_test.py")}
    paths, runs_program = {own}, False
    seen: set[str] = set()
    while left := left - seen:
        seen.add(path := left.pop())
        linked = with_modules_below([path]) if path.endswith(CPP) else {path}
        paths |= linked
        if linked == {path}:
            left |= named_paths(path)
            runs_program |= re.search(r"STEPCAST_(BINARY|BUILD)\b", code_of(path)) is not None
    return SuiteInputs(paths, runs_program)
