"""`stepcast explain --check`: its patch is applied with git, captured, and trained for real, and the edits that it
makes in memory are compared with the same edits made by hand."""
import gzip
import json
import re
import shutil
import subprocess
from typing import Any

from captures import PYTHON, InAFolder, environment, main, stepcast, tree_of

# A library builds this optimizer. The script refuses to run with a compiled model.
GUARDED = """import torch
from optimizer_factory import create_optimizer
class Net(torch.nn.Sequential):
    def forward(self, x): return super().forward(x)
model = Net(*(torch.nn.Sequential(torch.nn.Linear(4096, 4096), torch.nn.GELU(), torch.nn.Dropout(), torch.nn.Tanh())
              for _ in range(4))).cuda().bfloat16()
optimizer = create_optimizer(model)
for _ in range(6):
    assert not model._compiled_call_impl, "no compiler, please"
    model(torch.randn(8192, 4096, device="cuda", dtype=torch.bfloat16)).sum().backward()
    optimizer.step()
"""
FACTORY = """import torch
def create_optimizer(model):
    weights, biases = ([p for p in model.parameters() if p.dim() == n] for n in (2, 1))
    return torch.optim.AdamW([{"params": weights}, {"params": biases, "weight_decay": 0}])
"""
SCALED = """import torch
from optimizer_factory import create_optimizer
model, scaler = torch.nn.Linear(8192, 8192).cuda(), torch.amp.GradScaler()
optimizer = create_optimizer(model)
for _ in range(6):
    with torch.autocast("cuda"):
        loss = model(torch.randn(64, 8192, device="cuda")).sum()
    scaler.scale(loss).backward()
    scaler.step(optimizer)
    scaler.update()
"""
# Compiled, this model would never train its body (PyTorch 2.10).
UNFREEZING = """import argparse, torch
parser = argparse.ArgumentParser()
parser.add_argument("--compile", action="store_true")
args = parser.parse_args()
class Model(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.body, self.head = torch.nn.Linear(256, 256), torch.nn.Linear(256, 256)
    def forward(self, x):
        x = self.head(self.body(x).tanh())
        return x * x.sigmoid() + x.square().tanh() * 0.5
model = Model().cuda().bfloat16()
model.body.requires_grad_(False)
{}
optimizer = torch.optim.AdamW(model.parameters(), fused=True)
for step in range(20):
    if step == 10:
        model.body.requires_grad_(True)
    model(torch.randn(65536, 256, device="cuda", dtype=torch.bfloat16)).mean().backward()
    optimizer.step()
"""
# Its activations need 12 x 9 GiB.
DEEP = """import torch, torch.utils.checkpoint
class Net(torch.nn.Sequential):
    def forward(self, x):
        for block in self:
            x = {}
        return x
model = Net(*(torch.nn.Sequential(torch.nn.Linear(1024, 4096), torch.nn.GELU(), torch.nn.Linear(4096, 1024))
              for _ in range(12))).cuda().bfloat16()
optimizer = torch.optim.AdamW(model.parameters(), fused=True)
for _ in range(6):
    model(torch.randn(2 ** 19, 1024, device="cuda", dtype=torch.bfloat16)).sum().backward()
    optimizer.step()
"""
# The rows of accumulating.py that have no patch, as a user would make them.
BY_HAND = {
    "        logits = model(tokens)\n        loss = F.cross_entropy(logits.float().flatten(0, 1), tokens.flatten())\n"
    "        loss.backward()\n": """\
        with model.no_sync() if (index + 1) % 2 else contextlib.nullcontext():
            with torch.autocast("cuda", torch.bfloat16):
                logits = model(tokens)
                loss = loss_of(logits, tokens)
            loss.backward()
""",
    "def main": "@torch.compile\ndef loss_of(logits, tokens):\n"
                "    return F.cross_entropy(logits.float().flatten(0, 1), tokens.flatten())\ndef main",
    "import math": "import contextlib, math", '"weight_decay": 0}])': '"weight_decay": 0}], fused=True)'}


class Patches(InAFolder):
    def answer(self, *words: str) -> Any:
        done = stepcast(self.folder, words[0], "--json", *words[1:])
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)

    def losses(self, script: str) -> list[float]:
        """Trains on two CPU ranks."""
        done = subprocess.run([PYTHON, "-m", "torch.distributed.run", "--standalone", "--local-addr", "127.0.0.1",
                               "--nproc-per-node", "2", script], cwd=self.folder, capture_output=True, text=True,
                              env=environment(GLOO_SOCKET_IFNAME="lo"))
        self.assertEqual(done.returncode, 0, done.stderr)
        return list(map(float, re.findall(r"loss (\S+)", done.stdout)))

    def test_the_patch_has_only_computed_rows_and_the_other_rows_equal_edits_by_hand(self) -> None:
        capture = "capture --topology l40s -o {} -- torchrun --nproc-per-node 4 accumulating.py"
        self.answer(*capture.format("run.json").split())
        estimated = self.answer("explain", "run.json")["advice"]["edits"]
        before = {name: facts for name, facts in tree_of(self.folder).items() if name != str(self.folder)}
        answer = self.answer("explain", "run.json", "--check")
        advice = answer["advice"]
        self.assertLessEqual(before.items(), tree_of(self.folder).items())
        rows = advice["edits"]
        self.assertEqual({row["rule"]: row["is_gain_checked"] for row in rows},
                         dict.fromkeys(["autocast", "sdpa", "no_sync", "fused_optimizer", "compile_loss"], True),
                         answer["warnings"])
        for key in ("is_checked", "is_computed", "patch"):
            self.assertEqual([row["rule"] for row in rows if row.get(key)], ["sdpa"])
        (number, patch), = [(number, row["patch"]) for number, row in enumerate(rows, 1) if "patch" in row]
        self.assertEqual([file.name for file in self.folder.glob("run.captures/*.patch")], [f"{number}-sdpa.patch"])
        # The lines are those of the user's file, although each edit was found in the patched one.
        self.assertEqual({row["rule"]: row["line"] for row in rows}, {row["rule"]: row["line"] for row in estimated})

        shutil.copy(self.folder / "accumulating.py", self.folder / "original.py")
        (self.folder / patch["file"]).write_text("mine")
        text = stepcast(self.folder, "explain", "run.json", "--check").stdout
        for row in rows:  # The answer says how to make each row that has no patch.
            self.assertTrue("patch" in row or row["how"][:40] in " ".join(text.split()), row["rule"])
        command = text.partition(f"Apply row {number}: ")[2].splitlines()[0]
        self.assertEqual((self.folder / patch["file"]).read_text(), "mine")
        subprocess.run(command, shell=True, cwd=self.folder, check=True)
        patched = self.answer(*capture.format("patched.json").split())
        self.assertAlmostEqual(patched["expected_step_time_s"] / patch["expected_step_time_s"], 1, places=6)
        original = self.losses("original.py")
        self.assertEqual(len(original), 8)
        for old, new in zip(original, self.losses("accumulating.py"), strict=True):
            self.assertAlmostEqual(old, new, places=4)

        script = self.folder / "accumulating.py"
        for old_text, new_text in BY_HAND.items():
            self.assertIn(old_text, script.read_text())
            script.write_text(script.read_text().replace(old_text, new_text))
        by_hand = self.answer(*capture.format("by_hand.json").split())
        for key in ("expected_step_time_s", "peak_memory_bytes"):
            self.assertAlmostEqual(by_hand[key] / rows[-1][key], 1, places=3, msg=key)

    def test_compilation_gets_a_gain_and_its_risk_but_no_patch_even_as_the_scripts_flag(self) -> None:
        steps = []
        for line, change in (("", "model.compile()"),
                             ("if args.compile: model.compile()", "the script's own --compile")):
            (self.folder / "unfreeze.py").write_text(UNFREEZING.format(line))
            self.answer(*"capture --topology a100 -o run.json --".split(), PYTHON, "unfreeze.py")
            row, = self.answer("explain", "run.json", "--check")["advice"]["edits"]
            self.assertEqual((row["change"], row["is_gain_checked"], "patch" in row), (change, True, False))
            self.assertIn("requires_grad", stepcast(self.folder, "explain", "run.json", "--check").stdout)
            self.assertEqual(list(self.folder.glob("run.captures/*.patch")), [])
            steps.append(row["expected_step_time_s"])
        self.assertAlmostEqual(steps[0] / steps[1], 1, places=6)

    def test_checkpointing_in_memory_equals_the_edit_by_hand(self) -> None:
        script = self.folder / "deep.py"
        capture = [*"capture --topology a100 -o run.json --".split(), PYTHON, script.name]
        script.write_text(DEEP.format("block(x)"))
        suggested, = re.findall(r"`stepcast ([^`]*)` predicts anyway", stepcast(self.folder, *capture).stderr)
        self.assertGreater(self.answer(*suggested.split())["peak_memory_bytes"], 80 * 2 ** 30)
        row = self.answer("explain", "run.json", "--check")["advice"]["edits"][0]
        self.assertEqual((row["rule"], row["is_gain_checked"], "patch" in row), ("checkpointing", True, False))
        script.write_text(DEEP.format("torch.utils.checkpoint.checkpoint(block, x, use_reentrant=False)"))
        by_hand = self.answer(*capture)
        for key in ("expected_step_time_s", "peak_memory_bytes"):
            self.assertAlmostEqual(by_hand[key] / row[key], 1, places=3, msg=key)

    def test_a_librarys_groups_stay_and_an_edit_that_fails_is_withdrawn(self) -> None:
        library = self.folder / "site-packages/optimizer_factory"
        library.mkdir(parents=True)
        (library / "__init__.py").write_text(FACTORY)
        (self.folder / "guarded.py").write_text(GUARDED)
        self.answer(*"capture --topology l40s -o run.json --".split(), f"PYTHONPATH={library.parent}", PYTHON,
                    "guarded.py")
        edited = self.folder / "run.captures/1-fused_optimizer.patch"
        edited.parent.mkdir(exist_ok=True)
        edited.write_text("--- a\n+++ mine\n")
        answer = self.answer("explain", "run.json", "--check")
        (row,), (withdrawn,) = answer["advice"]["edits"], answer["advice"]["withdrawn"]
        self.assertEqual(row["change"], "fused=True for optimizer_factory's optimizer")
        self.assertEqual((row["is_gain_checked"], "patch" in row), (True, False))
        self.assertEqual((withdrawn["rule"], withdrawn["line"]), ("compile", 8))
        self.assertRegex(withdrawn["reason"], "^the edited script fails: .*no compiler, please")
        self.assertEqual({file.name: file.read_text() for file in edited.parent.glob("*.patch")},
                         {edited.name: "--- a\n+++ mine\n"})
        self.assertIn("has not written run.captures/1-fused_optimizer.patch", " ".join(answer["warnings"]))
        header = json.loads(gzip.decompress((self.folder / "run.capture.gz").read_bytes()).splitlines()[1][5:])
        self.assertEqual([group["weights"] for group in header["optimizers"][0]["groups"]], [4 * 4096 ** 2, 4 * 4096])

    def test_a_librarys_optimizer_under_a_loss_scaler_is_only_estimated(self) -> None:
        """The scaler treats an optimizer that was constructed as a fused one otherwise than the described edit."""
        library = self.folder / "site-packages/optimizer_factory"
        library.mkdir(parents=True)
        (library / "__init__.py").write_text(FACTORY)
        (self.folder / "scaled.py").write_text(SCALED)
        self.answer(*"capture --topology l40s -o run.json --".split(), f"PYTHONPATH={library.parent}", PYTHON,
                    "scaled.py")
        row, = (row for row in self.answer("explain", "run.json", "--check")["advice"]["edits"]
                if row["rule"] == "fused_optimizer")
        self.assertFalse(row["is_gain_checked"])


if __name__ == "__main__":
    main()
