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
        return w @ v, w

    def forward(self, x, keep):
        y, weights = self.attend(*self.qkv(x).view(3, 12, 3, 2, 4).permute(2, 0, 3, 1, 4), keep)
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
LINES = {"no_sync": ("out =", "update()"), "autocast": ("out =", "loss.backward"), "sdpa": ("w = q", "return w"),
         "foreach": ("mean.",), "fused_adam": ("optimizer =",), "fused_sgd": ("optimizer =",),
         "checkpointing": ("model = DDP",), "compile": ("for epoch",), "compile_forward": ("for epoch",),
         "compile_loss": ("loss = out", "loss = loss"), "need_weights": ("x, _",)}
TEST, MASK, END = "if (i + 1) % 3 == 0:", "w = w.masked_fill(self.past == 0, -1e9)", "for mean, weight"
CENTER = ("self.drop =", "self.register_buffer('center', torch.zeros(4))\n$", "return x + y", "y = y - self.center\n$")
QAT = ("self.drop =", "self.quant = torch.ao.quantization.FakeQuantize(averaging_constant=0.5, quant_max=15)\n$",
       "return x + y", "y = self.quant(y)\n$")
INNER = ("        " + TEST + "\n        ", "")
WINDOW = """class Window(Block):
    def __init__(self):
        super().__init__()
        self.past = self.past.triu(-9)"""
# The edit, a part of the verdict, and pairs of a text of SCRIPT and its replacement, in which $ stands for that text.
CASES = [
    ("no_sync", "same"),
    ("no_sync", "same", TEST, "state['n'] += 1\nif state['n'] % 3 == 0:"),
    ("no_sync", "differ between the ranks", TEST, "seen += len(x)\nif seen % 9 == 0:"),
    ("no_sync", "differ between the ranks", TEST, "if seen % 3 == 0:", "out =", "seen += int(x.gt(0).sum())\n$"),
    ("no_sync", "same", TEST, "seen += 3\nis_last = seen % 9 == 0\nif is_last:"),
    ("no_sync", "same", TEST + "\n            ", "if i % 3 != 2:\n    continue\n"),
    ("no_sync", "same", *INNER),
    ("no_sync", "end an accumulation early", *INNER, "loss.backward()", "$\nif i == 5: break"),
    ("no_sync", "same", END, "update()\n$"),
    ("no_sync", "unreduced", END, "getattr(optimizer, 'step')()\n$"),
    ("no_sync", "same", END, "model(x, keep).sum().backward()\n$"),
    ("no_sync", "unreduced", TEST, "nn.utils.clip_grad_norm_(model.parameters(), 0.1)\n$"),
    ("no_sync", "every microbatch", "loss.backward()", "if i != 5: $"),
    ("no_sync", "differ between the ranks", TEST, "count()\nif state['n'] % 3 == 0:",
     "def update", "def count():\n    state['n'] += 1\n$"),
    ("no_sync", "same", "y, weights", "self.past.mul_(x.abs().mean().item())\n$"),
    ("no_sync", "same", *CENTER, TEST, "model.module.blocks[0].center.lerp_(out.detach()[0, 0, :4], 0.5)\n$"),
    ("no_sync", "same", END, "update()\n$",
     "optimizer = torch.optim.SGD", "class ScheduleFree(torch.optim.SGD): pass\noptimizer = ScheduleFree"),
    ("no_sync", "unreduced", "def update",
     "from torch.nn.utils import clip_grad_norm_ as clip\nweights = [*model.parameters()]\n$", TEST,
     "clip(weights, 0.1)\n$"),
    ("no_sync", "same", *QAT),
    ("no_sync", "same", *CENTER, TEST, "for b in model.buffers():\n    if b.dim() == 1: b += out.detach().mean()\n$"),
    ("no_sync", "differ between the ranks", "def update", "window = []\nlogs = {'loss': window}\n$", TEST,
     "logs['loss'].append(1)\nif len(window) % 3 == 0:"),
    ("no_sync", "same", "self.drop =", "self.bn = nn.BatchNorm1d(12)\n$", "y, weights", "x = self.bn(x)\n$"),
    ("no_sync", "another name", "optimizer.step()", "state['grads'] = [p.grad for p in model.parameters()]\n$"),
    ("no_sync", "same", "out =", "if i == 4: break\n$", END, "update()\n$"),
    ("no_sync", "differ between the ranks", TEST, "tick()\nif schedule.last_epoch % 3 == 0:",
     "def update", "schedule = torch.optim.lr_scheduler.StepLR(optimizer, 4)\ndef tick(): schedule.step()\n$"),
    ("no_sync", "differ between the ranks", TEST, "if seen % 3 == 0:", "out =", "if x.sum() > 0: seen += 1\n$"),
    ("no_sync", "differ between the ranks", TEST, "count(x)\nif seen % 3 == 0:",
     "def update", "def count(x):\n    global seen\n    seen += int(x.gt(0).sum())\n$"),
    ("sdpa", "same"),
    ("sdpa", "same", "class Net", WINDOW + "\n$", "Block()]", "Window()]"),
    ("sdpa", "same", END, "model.module.blocks[0].past.triu_(-2)\n$"),
    ("sdpa", "not a causal mask", "model = Net()", "$\n[*model.state_dict().values()][3].triu_(-9)"),
    ("sdpa", "same", "self.past == 0", "~keep"),
    ("sdpa", "all scores of a query", MASK, "w = w + ~keep * -math.exp(20)"),
    ("sdpa", "all scores of a query", MASK, "w = w + keep", "out =", "keep = ~keep.repeat(3, 1, 12, 1) * -9.0 ** 9\n$"),
    ("sdpa", "all scores of a query", MASK, "w = w + keep", "out =", "keep = (keep.float() - 1) * 10 ** 9\n$"),
    ("sdpa", "all scores of a query", MASK, "if epoch:\n    w = w + ~keep * -1e9"),
    ("need_weights", "all scores of a query", "self.drop =", "self.mha = nn.MultiheadAttention(8, 2)\n$",
     "y, weights", "x, _ = self.mha(x, x, x, key_padding_mask=~keep.view(12, 1).repeat(1, 3) * -1e9)\n$"),
    ("sdpa", "same", "self.past == 0, -1e9", "~keep, -math.inf", "loss.backward()", "if loss.isnan(): continue\n$"),
    ("sdpa", "fixed number", "self.drop =", "self.heat = nn.Parameter(torch.tensor(0.5), False)\n$",
     "q @ k.mT", "$ * self.heat", END, "model.requires_grad_()\n$"),
    ("sdpa", "same", "self.past == 0", "self.past[:n, :n] == 0", "w = q", "n = q.size(2)\n$",
     END, "results[1] += model.module.blocks[0].attend(x[None, :, -1:], x[None], x[None], None)[0].sum()\n$"),
    ("sdpa", "same", "self.past == 0", "self.own == 0", "w = q",
     "self.own = torch.ones(q.size(2), q.size(2)).tril()\n$",
     END, "results[1] += model.module.blocks[0].attend(x[None, :, -1:], x[None], x[None], None)[0].sum()\n$"),
    ("sdpa", "different values", MASK, "$.masked_fill(~keep, -1e12)"),
    ("sdpa", "same", MASK, "if self.scale:\n    w = w / math.sqrt(v.size(-1))\nrows, keys = w.size(-2), w.shape[-1]\n"
     "b = self.past[keys - rows:keys, :keys]\nw = w * b - 1e10 * (1 - b)\n"
     "if keep is not None:\n    w = w.masked_fill(~keep, -1e10)", "w.softmax(-1)", "nn.Softmax(dim=-1)(w)"),
    ("sdpa", "no known equivalent", "q @ k.mT", "q.matmul(k.mT).to(torch.int32).float()"),
    ("sdpa", "other outputs", "q @ k.mT", "q.matmul(k.mT).type_as(ids).float()", "w = q", "ids = keep.long()\n$"),
    ("sdpa", "same", "self.past == 0, -1e9", "~keep, -math.inf", "loss.backward()", "if not loss < 100: continue\n$"),
    ("sdpa", "same", END,
     "model.load_state_dict({k: v.triu(-2) if 'past' in k else v for k, v in model.state_dict().items()})\n$"),
    ("sdpa", "no known equivalent", END, "for m in model.module.blocks: m.add_module('drop', nn.Identity())\n$"),
    ("sdpa", "double backward", END,
     "torch.autograd.functional.hvp(lambda x: model.module.eval()(x, keep).square().sum(), x, x)\n$"),
    ("sdpa", "same", "def update", "kept = model.state_dict()\n$", END, "[*kept.values()][0].triu_(-2)\n$"),
    ("sdpa", "fixed number", "q @ k.mT", "$ * self.scale", END, "model.module.blocks[0].scale = torch.rand(12)\n$"),
    ("sdpa", "same", "self.drop =", "self.table = nn.Parameter(torch.randn(12, 12))\n$", MASK, "w = w + self.table"),
    ("sdpa", "attention weights", "return x + y", "if weights is not None: y = y * weights.max()\n$"),
    ("sdpa", "no known equivalent", "-1e9", "-1e4"),
    ("sdpa", "another dtype", "w = q", "q, k = q.float(), k.float()\n$"),
    ("sdpa", "same", "Dropout(0.1)", "Dropout(0)", "return x + y", "if epoch: y.view(6, -1)[0] = 0\n$",
     MASK, "if epoch:\n    w = w.masked_fill(torch.arange(12) > 8, -1e9)"),
    ("foreach", "same"),
    ("foreach", "same", "zip(results, model.parameters())", "zip(results * 2, results * 2)"),
    ("foreach", "same", "zip(results, model.parameters())", "zip(results, results[2:] + results[:2])"),
    ("foreach", "no known equivalent", "def update",
     "class Ema:\n    n = 0\n    @property\n    def decay(self):\n"
     "        self.n += epoch\n        return 1 / (2 + self.n)\nema = Ema()\n$",
     "mul_(0.5)", "mul_(ema.decay)"),
    ("foreach", "same", END, "if epoch: results[2] = results[0]\n$"),
    ("foreach", "same", END, "if epoch: model.module.probe = nn.Linear(8, 2)\n$"),
    ("autocast", "same"),
    ("autocast", "same", "def update", "def plot(values): values.detach().numpy()\n$", END, "plot(out)\n$"),
    ("autocast", "angles", "y, weights", "a = torch.arange(4e3, 4012)[:, None] @ torch.ones(1, 8)\nx = x * a.cos()\n$"),
    ("autocast", "angles", "return x + y", "y = y + torch.arange(4e3, 4012).type_as(y)[:, None].sin()\n$"),
    ("autocast", "same", "return x\n", "return x @ torch.eye(8)\n", TEST,
     "if epoch: results[1][:8].lerp_(out.detach()[0, 0], 0.1)\n$"),
    ("autocast", "same", "y, weights", "with torch.no_grad(): self.qkv(x)\n$"),
    ("autocast", "keep a bf16", "return x\n", "self.last = x.detach()\n$", END, "model.module.last.numpy()\n$"),
    ("autocast", "keep a bf16", "loss =", "if i == 4: sample = out.detach()\n$", END, "sample.numpy()\n$"),
    ("autocast", "keep a bf16", "loss =", "if i == 4: break\n$", END, "out.detach().numpy()\n$"),
    ("autocast", "in a branch", "return x + y", "if epoch: y[y.sum(-1) > 1] = self.past[0, :4]\n$"),
    ("autocast", "fp32 copy", "loss.backward()", "out.register_hook(torch.sign)\n$"),
    ("autocast", "keep a bf16", "class Net", "import dataclasses\n@dataclasses.dataclass\nclass Out: y: object\n$",
     "return x\n", "return Out(x)\n", "out.square", "out.y.square", END, "out.y.detach().numpy()\n$"),
    ("autocast", "keep a bf16", "return x + y", "self.scale += y.detach().sum()\n$"),
    ("autocast", "keep a bf16", "return x + y", "state['y'] = y.detach() * float(2)\n$"),
    ("autocast", "same", "loss =", "seen += out.detach() @ torch.eye(8)\n$", END, "seen.numpy()\n$"),
    ("autocast", "same", "loss =", "log = state\n$", END, "log['n'] += 1\nresults[1] += state['n']\n$"),
    ("fused_sgd", "same"),
    ("fused_sgd", "same", "model = DDP(model)", "", END,
     "w = model.blocks[0].qkv.weight\nw.data = torch.linalg.qr(w.data).Q\n$"),
    ("fused_sgd", "same", "optimizer.step()", "if not epoch: model.module.blocks[1].qkv.bias.grad = None\n$"),
    ("fused_adam", "same", "SGD", "AdamW", ", momentum=0.9", "", "lr=0.1", "lr=0.01, eps=1e-3", "optimizer.step()",
     "w = model.module.blocks[0].qkv.weight\nif epoch: w.grad = w.grad.t().contiguous().t()\n$"),
    ("fused_sgd", "same", "model = DDP(model)", "", "in self.blocks", "$[:1 + epoch]"),
    ("checkpointing", "same"),
    ("checkpointing", "side effects", "return x + y", "y = y * random.random()\n$"),
    ("checkpointing", "side effects", "return x + y", "self.scale += 1\n$"),
    ("checkpointing", "side effects", "return x + y", "y = torch.nn.functional.relu(y + 1, True)\n$"),
    ("checkpointing", "side effects", "return x + y", "y = torch.nn.functional.dropout(y + 1, 0.1, True, True)\n$"),
    ("checkpointing", "side effects", *CENTER, "return x + y", "center = self.center.view(-1)\ncenter.add_(1)\n$"),
    ("checkpointing", "is recomputed", "return x + y", "y = y / (1 + seen)\n$", "loss.backward()", "seen += 1\n$"),
    ("checkpointing", "side effects", *QAT),
    ("checkpointing", "side effects", "self.drop =", "self.sobol = torch.quasirandom.SobolEngine(4)\n$",
     "return x + y", "y = y * self.sobol.draw()\n$"),
    ("checkpointing", "side effects", "loss.backward()",
     "for b in model.module.blocks: b.drop.p = 0.1 + 0.05 * i\n$"),
    ("checkpointing", "side effects", "model(x, keep)",
     "torch.func.functional_call(model, {n: p * 0.5 for n, p in model.named_parameters()}, (x, keep))"),
    ("checkpointing", "directly follow", "return x + y", "y = y / self.scale\n$", "loss.backward()",
     "model.module.blocks[0].scale += 1\nlearn(loss)", "def update", "def learn(loss): loss.backward()\n$"),
    ("checkpointing", "side effects", "loss.backward()",
     "if epoch: loss = loss + F.mse_loss(out, label(x))\n$\nmodel.train()", "def update",
     "def label(x): return model.module.eval()(x, None).detach()\n$"),
    ("checkpointing", "same", "out =", "model.train()\n$", "loss.backward()",
     "loss /= 2\nmodel.require_forward_param_sync = True\noptimizer.zero_grad()\n$"),
    ("checkpointing", "same", "DDP(model)", "DDP(model) if False else model",
     END, "results = []\nnn.utils.spectral_norm(model.blocks[epoch].qkv)\n$"),
    ("checkpointing", "same",
     END, "twin = copy.deepcopy(model.module)\nupdate()\nresults[1] += twin(x, keep).sum().item()\n$"),
    ("checkpointing", "side effects", "for block in", "step = torch.ones(1)\n$", "x = block(x, keep)",
     "x = block(x, keep=step)\nstep += 1", "y, weights", "x = x + keep\n$"),
    ("checkpointing", "later backward", "loss.backward()",
     "seen = seen + loss\nif i % 2:\n    seen.backward()\n    seen = 0\n# loss.backward()", TEST, "if i % 2:"),
    ("checkpointing", "side effects", "self.drop =", "self.rng = random.Random(1)\n$", "y, weights",
     "x = x * self.rng.randint(1, 2)\n$"),
    ("checkpointing", "side effects", "class Net", "class Noise:\n    def __call__(self): return random.random()\n$",
     "self.drop =", "self.noise = Noise()\n$", "return x + y", "y = y * self.noise()\n$"),
    ("checkpointing", "same", "self.drop =", "self.act = nn.SiLU(True)\n$", "y, weights", "x = self.act(x)\n$"),
    ("compile", "a repeated", "loss.backward()", "if epoch: loss.backward(retain_graph=True)\n$"),
    ("compile", "unused", "return x\n", "return x, x.sum()\n", "out =", "out, aux =", "loss.backward()",
     "if epoch: loss += aux / 1e3\n$"),
    ("compile", "after its compilation", END, "nn.modules.module.register_module_forward_hook(print).remove()\n$"),
    ("compile", "unused", "return x\n", "both = [x, x * 2]\nreturn both\n", "out.square", "out[epoch].square"),
    ("compile", "unused", "return x\n", "return x, self.blocks[0].qkv(x)\n", "out =", "out, aux ="),
    ("compile", "unused", "return x\n", "self.aux = self.blocks[0].qkv(x)\n$"),
    ("compile", "same", "return x\n", "return x, x.mean()\n", "out =", "out, aux =", "loss.back", "loss += aux\n$"),
    ("compile_loss", "unused", "loss.backward()", "aux = out.mean()\nloss = loss / 2\nif epoch: loss += aux\n$"),
    ("compile", "graph break", "x = block(x, keep)", "z = block(x, keep)\nif torch.rand(()) < 2: x = z"),
    ("compile", "graph break", "return x\n", "extra = x * 2\nprint(1)\nreturn extra if epoch else x\n"),
    ("compile_loss", "graph break", "loss.backward()", "if torch.rand(()) < 0.5: loss *= 2\nloss = loss / 2\n$"),
    ("compile_forward", "any copy of the model"),
    ("compile", "same", "model = DDP(model)", "from torch.nn.utils import prune", END,
     "prune.l1_unstructured(model.blocks[0].qkv, 'bias', 0.5)\n$"),
    ("compile", "same", END, "model.module.blocks[0].register_forward_hook(lambda block, args, y: y / 2)\n$"),
    ("compile", "after its compilation", END, "Block.attend = lambda s, q, k, v, keep: (q + k + v, None)\n$"),
    ("compile", "in compiled code", "return x + y", "y = y * random.random()\n$"),
    ("compile_loss", "would not keep", "def update", "def penalty(): return spread if epoch else 0\n$",
     "loss.backward()", "spread = out.detach().std()\nloss = loss + penalty()\n$"),
    ("compile_loss", "same", "loss.backward()", "seen = seen + 0.5\nloss = loss / seen\n$"),
    ("compile_loss", "would not keep", "loss.backward()", "if epoch == 0: first = 1\nloss = loss / 2\n$\nprint(first)")]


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
        # The comparison itself must notice an update that is left unreduced.
        leftover = script_of("no_sync", [END, "update()\n$"])
        scripts["planted"] = leftover, "CHANGED: other losses"
        with tempfile.TemporaryDirectory() as folder:
            for name, (text, _) in scripts.items():
                pathlib.Path(folder, f"{name}.py").write_text(text)
            pathlib.Path(folder, "planted.patched.py").write_text(
                leftover.replace("out =", "model.require_backward_grad_sync = i % 3 == 2; out ="))
            done = subprocess.run([PYTHON, "-B", FOLDER / "train_patched.py", *(f"{name}.py" for name in scripts)],
                                  cwd=folder, env=environment(), capture_output=True, text=True)
        verdicts = dict(re.findall(r"(?m)^(\w+): (.*)", done.stdout))
        self.assertEqual(list(verdicts), list(scripts), done.stderr)
        for name, (_, expected) in scripts.items():
            with self.subTest(name):
                self.assertRegex(verdicts[name], f"^(refused: .*)?{expected}")


if __name__ == "__main__":
    main()
