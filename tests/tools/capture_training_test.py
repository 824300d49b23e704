"""A patch either keeps the losses and the weights of two uneven epochs on two CPU ranks, or is refused."""
import pathlib
import re
import subprocess
import tempfile
import unittest

from captures import FOLDER, PYTHON, environment, main

SCRIPT = """\
import copy, math, random
import torch
import torch.nn.functional as F
from torch import nn
from torch.nn.parallel import DistributedDataParallel as DDP

class Block(nn.Module):
    def __init__(self):
        super().__init__()
        self.qkv, self.scale = nn.Linear(8, 24), True
        self.drop = nn.Dropout(0.1)
        self.register_buffer("past", torch.ones(12, 12).tril())

    def attend(self, q, k, v, keep):
        w = q @ k.mT
        w = w.masked_fill(self.past == 0, -1e9)
        w = self.drop(w.softmax(-1))
        return w @ v

    def forward(self, x, keep):
        y = self.attend(*self.qkv(x).view(3, 12, 3, 2, 4).permute(2, 0, 3, 1, 4), keep)
        return x + y.transpose(1, 2).flatten(2)

class Net(nn.Module):
    def __init__(self):
        super().__init__()
        self.blocks = nn.ModuleList([Block(), Block()])

    def forward(self, x, keep):
        for block in self.blocks:
            x = block(x, keep)
        return x

model = Net()
results, state, seen = [p.detach().clone() for p in model.parameters()], {"n": 0}, 0
model = DDP(model)
optimizer = torch.optim.SGD(model.parameters(), lr=0.1, momentum=0.9)

def update():
    optimizer.step()
    optimizer.zero_grad()

torch.manual_seed(torch.distributed.get_rank())
for epoch in range(2):
    for i in range(5 + 2 * epoch):
        x, keep = torch.randn(3, 12, 8), torch.arange(12).view(1, 1, 1, 12) < 6 - i
        out = model(x, keep)
        loss = out.square().mean()
        loss.backward()
        if (i + 1) % 3 == 0:
            update()
    for mean, weight in zip(results, model.parameters()):
        mean.detach().mul_(0.5).add_(weight.data, alpha=0.5)
"""
# The starts of the lines that each edit needs.
LINES = {"sdpa": ("w = q", "return w"), "foreach": ("mean.",)}
MASK, END = "w = w.masked_fill(self.past == 0, -1e9)", "for mean, weight"
BLOCK, ZIP = "model.module.blocks[0]", "zip(results, model.parameters())"
WINDOW = """class Window(Block):
    def __init__(self):
        super().__init__()
        self.past = self.past.triu(-9)"""
# It changes one function, as quantization-aware training does.
MODE = """class Mode(torch.overrides.TorchFunctionMode):
    def __torch_function__(self, func, types, args=(), kwargs=None):
        out = func(*args, **kwargs or {})
        return out * out if func.__name__ == "softmax" else out.neg_() if func.__name__ == "mul_" else out
$"""
# The edit, a part of the verdict, and pairs of a text of SCRIPT and its replacement, in which $ stands for that text.
CASES = [
    ("sdpa", "same"),
    ("sdpa", "same", "class Net", WINDOW + "\n$", "Block()]", "Window()]"),
    ("sdpa", "same", END, "model.module.blocks[0].past.triu_(-2)\n$"),
    ("sdpa", "same", "model = Net()", "$\n[*model.state_dict().values()][3].triu_(-9)"),
    ("sdpa", "same", END, BLOCK + ".past.numpy()[:] = 1\n$"),
    ("sdpa", "same", END, BLOCK + ".past.data[3] = 0\n$"),
    ("sdpa", "same", END, BLOCK + ".drop.register_forward_hook(lambda m, x, y: y * y)\n$"),
    ("sdpa", "same", END, BLOCK + ".drop.register_full_backward_hook(lambda m, x, y: (x[0] * 9,))\n$"),
    ("sdpa", "same", END, BLOCK + ".drop.p = 0.5 + epoch / 2\n$"),
    ("sdpa", "same", END, BLOCK + ".drop.eval()\n$"),
    ("sdpa", "same", "self.drop =", "self.fill = -1e9\n$", "0, -1e9", "0, self.fill", END, BLOCK + ".fill = -1.0\n$"),
    ("sdpa", "same", "self.drop =", "self.soft = nn.Softmax(-1)\n$", "w.softmax(-1)", "self.soft(w)",
     END, BLOCK + ".soft = nn.Sigmoid()\n$"),
    ("sdpa", "same", "self.drop =", "self.kind = torch.float32\n$", "w.softmax(-1)", "$.to(self.kind).to(v.dtype)",
     END, BLOCK + ".kind = torch.float8_e5m2\n$"),
    ("sdpa", "same", "self.drop =", "self.value = nn.Linear(4, 4)\n$", "return w @ v", "v = self.value(v)\n$",
     END, BLOCK + ".value.register_forward_hook(lambda m, x, y: F.dropout(y))\n$"),
    ("sdpa", "same", "0, -1e9)", "0, -math.inf) / 2"),
    ("sdpa", "no known equivalent", "return w @ v", "return w @ F.dropout(v)"),
    ("sdpa", "same", "self.past == 0", "~keep"),
    ("sdpa", "all scores of a query", MASK, "w = w + ~keep * -math.exp(20)"),
    ("sdpa", "all scores of a query", MASK, "if epoch:\n    w = w + ~keep * -1e9"),
    ("sdpa", "same", "self.past == 0, -1e9", "~keep, -math.inf", "loss.backward()", "if loss.isnan(): continue\n$"),
    ("sdpa", "run the original", "self.drop =", "self.heat = nn.Parameter(torch.tensor(0.5), False)\n$",
     "q @ k.mT", "$ * self.heat", END, "model.requires_grad_()\n$"),
    ("sdpa", "same", "self.past == 0", "self.past[:n, :n] == 0", "w = q", "n = q.size(2)\n$",
     END, "results[1] += model.module.blocks[0].attend(x[None, :, -1:], x[None], x[None], None)[0].sum()\n$"),
    ("sdpa", "same", "self.past == 0", "self.own == 0", "w = q",
     "self.own = torch.ones(q.size(2), q.size(2)).tril()\n$",
     END, "results[1] += model.module.blocks[0].attend(x[None, :, -1:], x[None], x[None], None)[0].sum()\n$"),
    ("sdpa", "run the original", MASK, "$.masked_fill(~keep, -1e12)"),
    ("sdpa", "same", MASK, "if self.scale:\n    w = w / math.sqrt(v.size(-1))\nrows, keys = w.size(-2), w.shape[-1]\n"
     "b = self.past[keys - rows:keys, :keys]\nw = w.masked_fill(b == 0, -1e10)\n"
     "if keep is not None:\n    w = w.masked_fill(~keep, -1e10)", "w.softmax(-1)", "nn.Softmax(dim=-1)(w)"),
    ("sdpa", "run the original", "q @ k.mT", "q.matmul(k.mT).to(torch.int32).float()"),
    ("sdpa", "run the original", "q @ k.mT", "q.matmul(k.mT).type_as(ids).float()", "w = q", "ids = keep.long()\n$"),
    ("sdpa", "same", "self.past == 0, -1e9", "~keep, -math.inf", "loss.backward()", "if not loss < 100: continue\n$"),
    ("sdpa", "same", END,
     "model.load_state_dict({k: v.triu(-2) if 'past' in k else v for k, v in model.state_dict().items()})\n$"),
    ("sdpa", "same", END, "for m in model.module.blocks: m.add_module('drop', nn.Identity())\n$"),
    ("sdpa", "double backward", END,
     "torch.autograd.functional.hvp(lambda x: model.module.eval()(x, keep).square().sum(), x, x)\n$"),
    ("sdpa", "same", "def update", "kept = model.state_dict()\n$", END, "[*kept.values()][0].triu_(-2)\n$"),
    ("sdpa", "same", "q @ k.mT", "$ * self.scale", END, "model.module.blocks[0].scale = torch.rand(12)\n$"),
    ("sdpa", "attention weights", "return w @ v", "return w @ v, w", "y = self.attend", "y, _ = self.attend"),
    ("sdpa", "attention weights", "return w @ v", "return w @ v + (locals()['w'].max() if epoch else 0)"),
    ("sdpa", "run the original", "-1e9", "-1e4"),
    ("sdpa", "same", "w = q", "q, k = q.double(), k.double()\n$", "return w @ v", "return w.type_as(v) @ v"),
    ("sdpa", "same", "Dropout(0.1)", "Dropout(0)", "return x + y", "if epoch: y.view(6, -1)[0] = 0\n$",
     MASK, "if epoch:\n    w = w.masked_fill(torch.arange(12) > 8, -1e9)"),
    ("sdpa", "same", "def update", MODE, "out = model", "with Mode() if epoch else torch.enable_grad(): $"),
    ("foreach", "same"),
    ("foreach", "same", "def update", MODE, END, "with Mode() if epoch else torch.no_grad():\n  $"),
    ("foreach", "same", "mean.detach()", "if weight.grad is not None:\n    $", "weight.data", "weight.grad",
     END, "if epoch: model.module.blocks[0].zero_grad()\n$"),
    ("foreach", "run the original", ZIP, "zip(results * 2, results * 2)"),
    ("foreach", "run the original", ZIP, "zip(results, results[2:] + results[:2])"),
    ("foreach", "no known equivalent", "def update",
     "class Ema:\n    n = 0\n    @property\n    def decay(self):\n"
     "        self.n += epoch\n        return 1 / (2 + self.n)\nema = Ema()\n$",
     "mul_(0.5)", "mul_(ema.decay)"),
    ("foreach", "same", END, "if epoch: results[2] = results[0]\n$"),
    ("foreach", "same", END, "if epoch: model.module.probe = nn.Linear(8, 2)\n$"),
    ("foreach", "same", "for mean, weight in " + ZIP, "for seen, (mean, weight) in enumerate(" + ZIP + ")",
     "out =", "x = x + seen\n$"),
    ("foreach", "same", END, "decay = torch.tensor(0.3) if epoch else 0.5\n$", "mul_(0.5)", "mul_(decay)",
     "alpha=0.5", "alpha=1 - decay"),
    ("foreach", "same", "def update", "def halved():\n    for each in results:\n        yield each\n"
     "        each.div_(2)\n$", END, "means = halved() if epoch else results\n$", "zip(results", "zip(means"),
    ("foreach", "same", "mean.detach()", "if weight.requires_grad:\n    $",
     END, "if epoch: model.requires_grad_(False)\n$"),
    ("foreach", "same", END, "if epoch: results = [r.bfloat16() for r in results]\n$", "mul_(0.5)", "mul_(0.99)"),
    ("foreach", "run the original", "model = DDP", "results = [each.bfloat16() for each in results]\n$")]


def script_of(edit: str, replacements: list[str]) -> str:
    text = SCRIPT
    for old, new in zip(replacements[::2], replacements[1::2]):
        indent = text[:text.index(old)].rpartition("\n")[2]
        text = text.replace(old, new.replace("\n", f"\n{indent}").replace("$", old), 1)
    for mark, start in zip("ab", LINES[edit]):
        text = re.sub(rf"(?m)^ *{re.escape(start)}.*", rf"\g<0>  # {mark}", text, count=1)
    return f"# edit: {edit}\n{text}"


class Training(unittest.TestCase):
    def test_no_patch_changes_the_training(self) -> None:
        scripts = {f"{number}_{edit}": (script_of(edit, replacements), expected)
                   for number, (edit, expected, *replacements) in enumerate(CASES)}
        # The comparison itself must notice a mask that changes only in the second epoch.
        planted = script_of("sdpa", [END, BLOCK + ".past.fill_(1)\n$"])
        scripts["planted"] = planted, "CHANGED: other losses"
        with tempfile.TemporaryDirectory() as folder:
            for name, (text, _) in scripts.items():
                pathlib.Path(folder, f"{name}.py").write_text(text)
            frozen = planted.replace("self.past ==", "self.past.tril() ==")
            pathlib.Path(folder, "planted.patched.py").write_text(frozen)
            done = subprocess.run([PYTHON, "-B", FOLDER / "train_patched.py", *(f"{name}.py" for name in scripts)],
                                  cwd=folder, env=environment(), capture_output=True, text=True)
        verdicts = dict(re.findall(r"(?m)^(\w+): (.*)", done.stdout))
        self.assertEqual(list(verdicts), list(scripts), done.stderr)
        for name, (_, expected) in scripts.items():
            with self.subTest(name):
                self.assertRegex(verdicts[name], f"^(refused: .*)?{expected}")


if __name__ == "__main__":
    main()
