"""train_patched.py SCRIPT...: trains each script with and without a patch on two CPU ranks, and compares the losses and
the weights of both runs. One pair of processes runs all scripts. The exit code is 1 if any line says CHANGED or BROKEN.

A script is ordinary PyTorch for the CPU, and the process group exists already. The patched script is NAME.patched.py
if that file exists. Otherwise the patcher makes the edit that a comment `# edit: KEY` asks for. KEY is one of
EDITS. Comments such as `  # a` or `  # a b` mark the lines that a record would name.
Modules in a folder NAME_modules can be imported, and the patcher reads them.
"""
import contextlib
import datetime
import io
import json
import os
import pathlib
import random
import re
import sys
import tempfile
import warnings
from typing import Any, NoReturn
from unittest import mock

import torch
import torch.distributed as dist

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tools/python"))

# The rule, the action, the marks of the lines and the arguments, as in sim/apps/choose/advice/rules.
EDITS = {"sdpa": ("sdpa", "sdpa", "ab", "4"), "sdpa3": ("sdpa", "sdpa", "ab", "3"),  # the two GEMMs
         "foreach": ("loop_over_weights", "foreach", "a")}  # a line in the loop
CAPTURED_STEPS, TOLERANCE = 3, 1e-4


class Refused(BaseException):
    pass


def refuse(reason: str, code: str = "") -> NoReturn:
    raise Refused(reason)


def modules_of(script: pathlib.Path) -> pathlib.Path:
    return script.with_name(f"{script.stem}_modules")


def patched(script: pathlib.Path) -> str:
    from stepcast_capture.edited_sources import with_hunks
    from stepcast_capture.edits import patch
    if script.with_suffix(".patched.py").exists():
        return script.with_suffix(".patched.py").read_text()
    text = script.read_text()
    rule, action, marks, *arguments = EDITS[re.findall(r"# edit: (\w+)", text)[0]]
    lines = {mark: number for number, line in enumerate(text.splitlines(), 1)
             for found in re.findall(r"  # (a|b|a b)$", line) for mark in found.split()}
    answer = patch.answer({
        "folder": str(script.parent), "hunks": [], "rule": rule, "files": list(modules_of(script).glob("*.py")),
        "changes": [{"action": action, "file": str(script), "lines": [lines[mark] for mark in marks],
                     "arguments": arguments}]})
    if "reason" in answer:
        refuse(answer["reason"])
    return with_hunks(text.encode(), json.loads(answer["comparing_hunks"] or "[]") or answer["hunks"]).decode()


def train(script: pathlib.Path, code: str, rank: int, store: str) -> dict[str, list[Any]]:
    """Returns the losses, and the final values of all modules and of the tensors in a global list `results`."""
    from stepcast_capture.edits import real_numbers
    losses: list[Any] = []
    modules: list[Any] = []
    compared: list[int] = []
    backward, compare, module = torch.Tensor.backward, real_numbers.compare, torch.nn.Module

    def noting(method: Any, notes: list[Any]) -> Any:
        def noted(self: Any, *args: Any, **kwargs: Any) -> Any:
            notes.append(self.detach().clone() if method is backward else self)
            return method(self, *args, **kwargs)
        return noted

    def compare_early(piece: Any) -> Any:
        """A capture sees no later step either. It does see the first run of every piece that gets a patch."""
        compared.append(len(losses))
        return compare(piece, 2) if len(losses) < CAPTURED_STEPS or len(losses) == compared[0] else None

    dist.init_process_group("gloo", f"file://{store}", datetime.timedelta(seconds=30), 2, rank)
    torch.manual_seed(0)
    random.seed(0)
    scope: dict[str, Any] = {"__name__": "__main__", "__file__": str(script)}
    try:
        with mock.patch.multiple(dist, init_process_group=mock.DEFAULT, destroy_process_group=mock.DEFAULT), \
                mock.patch.multiple(sys, argv=[str(script)], path=[str(modules_of(script)), *sys.path]), \
                mock.patch.multiple(real_numbers, compare=compare_early, reject=refuse), \
                mock.patch.dict(real_numbers._calls), contextlib.redirect_stdout(io.StringIO()), \
                mock.patch.multiple(module, __init__=noting(module.__init__, modules),
                                    __setstate__=noting(module.__setstate__, modules)), \
                mock.patch.object(torch.Tensor, "backward", noting(backward, losses)):
            exec(compile(code, script, "exec"), scope)
        for each in modules:
            getattr(each, "reshard", bool)()
        tensors = [tensor for each in modules
                   for tensor in (*each.parameters(False), *each.buffers(False))] + scope.get("results", [])
        return {"losses": losses, "weights": [getattr(each, "full_tensor", each.detach)() for each in tensors]}
    finally:
        dist.destroy_process_group()
        for file in modules_of(script).glob("*.py"):
            sys.modules.pop(file.stem, None)


def verdict(script: pathlib.Path, rank: int, store: str) -> str:
    try:
        old = train(script, script.read_text(), rank, f"{store}-old")
        code = patched(script)
    except Exception as error:
        return f"BROKEN: the script itself or its marks fail with {error!r}"
    try:
        new = train(script, code, rank, f"{store}-new")
    except Exception as error:
        return f"CHANGED: the patched script fails with {error!r}"
    for kind in old:
        if len(old[kind]) != len(new[kind]) or not all(
                torch.equal(a, b) or (a.double() - b.double()).norm() <= TOLERANCE * (a.double().norm() + 0.1)
                for a, b in zip(old[kind], new[kind])):
            return f"CHANGED: other {kind} on rank {rank}"
    return "same" if old["losses"] else "BROKEN: the script calls no backward()"


def main() -> None:
    scripts = [pathlib.Path(each).resolve() for each in sys.argv[1:] if not each.endswith(".patched.py")]
    warnings.simplefilter("ignore")
    torch.set_num_threads(1)
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        rank, has_failed = int(os.fork() == 0), False
        os.environ.update(RANK=str(rank), LOCAL_RANK=str(rank), WORLD_SIZE="2", GLOO_SOCKET_IFNAME="lo")
        verdicts = dist.FileStore(f"{folder}/verdicts", 2)
        for number, script in enumerate(scripts):
            try:
                text = verdict(script, rank, f"{folder}/{number}")
            except Refused as reason:
                text = f"refused: {reason}"
            verdicts.set(f"{number}.{rank}", text)
            text = min((verdicts.get(f"{number}.{each}").decode() for each in range(2)),
                       key=lambda each: ["BROKEN", "refused", "CHANGED", "same"].index(each.partition(":")[0]))
            has_failed |= text[0].isupper()
            if rank == 0:
                print(f"{script.stem}: {text}", flush=True)
        if rank:
            os._exit(0)
        os.wait()
        del verdicts
    sys.exit(has_failed)


if __name__ == "__main__":
    main()
