"""Imports a stand-in in place of a package whose kernels cannot run on fake tensors, and has the tools to write one.

A stand-in is one file with the name of its package, or a folder with the package's layout. Its `__init__.py` or its
only file may set `DISTRIBUTION`, the name under which pip installs the package, and `__version__`, for libraries that
check both. Any of its modules may set these constants, whose names are relative to that module:
    SUBMODULES  the names under which the same file is imported as a submodule, such as "ops ops.fmha"
    UNCOVERED   the package's other submodules and members. They can be imported, so that a script takes the same path
                as on its cluster, and their use ends the capture with their name
"""
from __future__ import annotations

import functools
import importlib.abc
import importlib.machinery
import importlib.metadata
import importlib.util
import pathlib
import re
import sys
import traceback
from collections.abc import Iterable, Iterator
from typing import Any

from stepcast_capture.errors import TRITON_ADVICE
from stepcast_capture.settings import UNSUPPORTED, USAGE, fail

Tensor = Any
SHIPPED = {path.stem: path for path in sorted(pathlib.Path(__file__).with_name("stand_ins").glob("[a-z]*"))}
# Packages whose stand-in is not enabled automatically when they are installed. Liger's kernels are written in Triton,
# and the recorder intercepts Triton launches, so the real package works.
RUNS_IF_INSTALLED = ("liger_kernel",)
TRANSFORMER_ENGINE = (
    "Transformer Engine has no stand-in. Predict the job from its launch script with `stepcast import auto SCRIPT`, or "
    "capture it with PyTorch's layers, which Megatron-LM selects with `--transformer-impl local`")
gpu: Any = None  # the active FakeGpu, set when the Session starts
_files: dict[str, pathlib.Path] = {}
used: list[str] = []


def launch(name: str, reads: Iterable[Tensor], writes: Iterable[Tensor]) -> None:
    """Records one kernel, whose time is predicted from the bytes that it reads and writes. None entries are skipped."""
    inputs, outputs = ([tensor for tensor in tensors if tensor is not None] for tensors in (reads, writes))
    gpu.record(f"stand_in.{name}", inputs, outputs, {})
    gpu.values.drop(outputs)


def known_values(tensor: Tensor) -> list[Any] | None:
    """Returns the values of a small tensor, such as sequence lengths, or None if they are unknown. Unlike
    tensor.tolist(), this records no synchronization."""
    return gpu.values.get(tensor).tolist() if gpu.values.knows([tensor]) else None


def unsupported(what: str) -> Any:
    from stepcast_capture.call_site import source_line
    if "transformer_engine" in what:
        fail(f"{source_line()}: {TRANSFORMER_ENGINE}", UNSUPPORTED)
    fail(f"{source_line()}: {what} has no stand-in; write one, and add --with FILE (tools/manual/capture.md)",
         UNSUPPORTED)


def _warn(text: str) -> None:
    gpu.findings.warn("missing_stand_in", text)


# Dynamo calls a function with this mark of torch.compiler.assume_constant_result() instead of breaking its graph.
setattr(_warn, "_dynamo_marked_constant", True)


def ignore_option(name: str, is_on: Any, effect: str = "need less memory") -> None:
    if is_on:
        _warn(f"{name} has no stand-in, so a real step may {effect}")


def _main_file(path: pathlib.Path) -> pathlib.Path:
    return path / "__init__.py" if path.is_dir() else path


def _constant(path: pathlib.Path, name: str, otherwise: str) -> str:
    """Reads the string constant `name` from a stand-in's source text. Importing the file would import PyTorch."""
    found = re.search(rf"""^{name} *= *["'](.*?)["']""", _main_file(path).read_text(), re.M)
    return found[1] if found else otherwise


def _normalized(distribution: str) -> str:
    return re.sub(r"[-_.]+", "_", distribution).lower()


class _Distribution(importlib.metadata.Distribution):
    def __init__(self, file: pathlib.Path) -> None:
        self._texts = {"top_level.txt": file.stem,
                       "METADATA": f"Name: {_constant(file, 'DISTRIBUTION', file.stem)}\n"
                                   f"Version: {_constant(file, '__version__', '1.0')}\n"}

    def read_text(self, filename: str) -> str | None:
        return self._texts.get(filename)

    def locate_file(self, path: Any) -> Any:
        return pathlib.Path(path)


class _Uncovered(type):
    """The metaclass of placeholders for package members that have no stand-in. A script may import a placeholder,
    subclass it and test for it, but calling it ends the capture."""

    def __call__(cls, *args: Any, **kwargs: Any) -> Any:
        unsupported(cls._full_name)

    def __getattr__(cls, key: str) -> Any:
        if key.startswith("__"):
            raise AttributeError(key)
        return _uncovered(f"{cls._full_name}.{key}")


@functools.cache
def _uncovered(name: str) -> _Uncovered:
    module, _, member = name.rpartition(".")
    return _Uncovered(member, (), {"_full_name": name, "__module__": module})


def _lister(name: str, constant: str) -> str:
    """Returns the name of the parent module whose `constant` (SUBMODULES or UNCOVERED) lists `name`, or ""."""
    parts = name.split(".")
    for split in range(1, len(parts)):
        owner = ".".join(parts[:split])
        if owner in sys.modules and ".".join(parts[split:]) in vars(sys.modules[owner]).get(constant, "").split():
            return owner
    return ""


def _is_uncovered(name: str) -> bool:
    return "." in name and (bool(_lister(name, "UNCOVERED")) or _is_uncovered(name.rpartition(".")[0]))


def _source_of(name: str) -> pathlib.Path | None:
    """Returns the file or folder that implements the stand-in module `name`, or None if there is none."""
    package, *parts = name.split(".")
    path = _files[package].joinpath(*parts)
    return next((each for each in (path, path.with_suffix(".py")) if each.exists()), None)


def _missing_member(module: str, key: str) -> Any:
    name = f"{module}.{key}"
    if key.isidentifier() and not key.startswith("__"):
        if _source_of(name) or _lister(name, "SUBMODULES"):
            return importlib.import_module(name)
        if _is_uncovered(name):
            return _uncovered(name)
        if owner := _lister(module, "SUBMODULES"):
            return getattr(sys.modules[owner], key)
    raise AttributeError(f"the stand-in for {module} has no attribute {key!r}")


class _Finder(importlib.abc.MetaPathFinder, importlib.abc.Loader):
    def find_spec(self, name: str, path: Any, target: Any = None) -> Any:
        package = name.partition(".")[0]
        if package not in _files:
            return None
        if source := _source_of(name) or (_lister(name, "SUBMODULES") or _is_uncovered(name)) and _files[package]:
            # Mark every module as a package, so that `from module import missing` also reaches this finder.
            return importlib.machinery.ModuleSpec(name, self, origin=str(_main_file(source)), is_package=True)
        if gpu:
            _warn(f"{name} has no stand-in, so its import failed; if your cluster's release of {package} has it, the "
                  "script takes another path there")
        return None

    def exec_module(self, module: Any) -> None:
        name, source = module.__name__, _source_of(module.__name__)
        module.__file__, module.__getattr__ = module.__spec__.origin, functools.partial(_missing_member, name)
        if name in _files:
            used.append(name)
        if source and _main_file(source).exists():  # A folder needs no __init__.py.
            exec(compile(_main_file(source).read_text(), module.__file__, "exec"), vars(module))
            for alias in vars(module).get("SUBMODULES", "").split():
                importlib.import_module(f"{name}.{alias}")
        elif owner := _lister(name, "SUBMODULES"):
            vars(module).update({key: member for key, member in vars(sys.modules[owner]).items()
                                 if key[:2] != "__" and key not in ("SUBMODULES", "UNCOVERED")})

    def find_distributions(self, context: Any = importlib.metadata.DistributionFinder.Context()) -> Iterator[Any]:
        wanted = _normalized(context.name or "")
        for distribution in map(_Distribution, _files.values()):
            if wanted in ("", _normalized(distribution.name)):
                yield distribution


def install(requested: list[str]) -> None:
    """Enables the stand-ins for packages that are installed or listed in `requested`. Imports of other packages fail as
    usual, so the script uses its own fallback."""
    for name, file in SHIPPED.items():
        if name not in RUNS_IF_INSTALLED and importlib.util.find_spec(name):
            _files[name] = file
    for word in requested:
        file = SHIPPED.get(word.replace("-", "_")) or pathlib.Path(word)
        if file.stem == "triton":
            fail(f"--with {word}: PyTorch imports Triton itself, so it cannot have a stand-in. {TRITON_ADVICE}", USAGE)
        if file not in SHIPPED.values() and (file.suffix != ".py" or not file.is_file()):
            fail(f"--with {word}: expected a .py file, or one of {', '.join(SHIPPED)}", USAGE)
        _files[file.stem] = file
    sys.meta_path.insert(0, _Finder())


def _with_causes(error: BaseException | None) -> Iterator[BaseException]:
    seen = set()  # After `raise error from error`, an error is its own cause.
    while error and id(error) not in seen:
        seen.add(id(error))
        yield error
        error = error.__cause__ or error.__context__


def missed_by(error: BaseException | None) -> str:
    """Searches the messages of `error` and its causes for a package that has a shipped stand-in which is not yet
    enabled. Returns the package's name, or ""."""
    for each in _with_causes(error):
        text = re.sub(r"flash[-_ ]?attention", "flash_attn", str(each).lower()).replace("-", "_")
        for name in SHIPPED:
            if name not in _files and re.search(rf"\b{name}", text):
                return name
    return ""


def _needs_transformer_engine(error: BaseException) -> bool:
    if re.search(r"(?i:transformer[-_ ]?engine)|\bTE\b", str(error)):
        return True
    files = [pathlib.Path(frame.f_code.co_filename) for frame, _ in traceback.walk_tb(error.__traceback__)]
    if any("transformer_engine" in file.with_suffix("").parts for file in files):
        return True
    # Also recognize Megatron-LM's indirect errors: if Transformer Engine is missing, it sets the TE layer classes to
    # None or leaves them undefined.
    is_absent = "'NoneType' object is not callable" in str(error) or str(error).startswith("name 'TE")
    is_local = re.search(r"--transformer-impl[ =]local", " ".join(sys.argv))
    return is_absent and not is_local and bool(files) and "megatron" in files[-1].parts


def advice_for(error: BaseException) -> str:
    """Returns advice for the user if `error` comes from Transformer Engine, or from a name that is missing in a
    stand-in (a replacement package). Returns "" otherwise. The advice has no final period."""
    for each in _with_causes(error):
        if _needs_transformer_engine(each):
            return TRANSFORMER_ENGINE
        module = each.name if isinstance(each, ImportError) else getattr(getattr(each, "obj", None), "__name__", "")
        if isinstance(module, str) and (package := module.partition(".")[0]) in _files:
            return (f"The stand-in for {package} lacks this name. If your cluster's release has it, write a stand-in "
                    "and add --with FILE (tools/manual/capture.md)")
    return ""
