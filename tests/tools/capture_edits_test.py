"""The source edits of `explain --check` (tools/python/stepcast_capture/edits), through `git apply`.

An edited attention must compute what the original computes, which PyTorch decides on random tensors.
"""
import json
import pathlib
import subprocess
import tempfile
import textwrap
import unittest
from typing import Any

from captures import FOLDER, PYTHON, main
from sweeps import SampledTests

EDITOR = FOLDER.parents[1] / "tools/python/stepcast_capture/edits/__main__.py"
ATTENTION = """\
import math
import torch
from torch import nn
from torch.nn import functional as F


class Attention(nn.Module):
    def __init__(self):
        super().__init__()
        self.scale, self.drop = 0.3, None
        self.table = nn.Parameter(torch.randn(7, 7, 3))
        self.drop_weights = nn.Dropout(0.5)
        self.attend = nn.Softmax(dim=-1)
        self.register_buffer("past", torch.tril(torch.ones(9, 9)).view(1, 1, 9, 9))
        self.register_buffer("window", torch.ones(9, 9).tril().triu(-2))

    def forward(self, q, k, v, mask):
        T = q.shape[-2]
{}
        return y
"""
# Each form has the arguments that SDPA must get, or the reason for which it gets no patch.
ATTENTION_FORMS = [
    ("is_causal=True", """
     att = (q @ k.transpose(-2, -1)) * (1.0 / math.sqrt(k.size(-1)))  # a
     att = att.masked_fill(self.past[:, :, :T, :T] == 0, float("-inf"))
     att = self.drop_weights(F.softmax(att, dim=-1))
     y = (att @ v).transpose(1, 2)  # b"""),
    ("attn_mask=", """
     att = q @ k.mT  # a
     att.masked_fill_(self.window[:T, :T] == 0, -1e9)
     y = torch.dropout(att.softmax(-1), 0.5, train=self.training) @ v  # b"""),
    ("attn_mask=", """
     scores = torch.matmul(q / 2, k.transpose(2, 3))  # a
     if mask is not None:
         mask = mask.unsqueeze(1)
         scores = scores.masked_fill(~mask, torch.finfo(scores.dtype).min)
     weights = F.dropout(F.softmax(scores.float(), dim=-1).type_as(q), 0.1, self.training)
     y = torch.matmul(weights, v)  # b"""),
    ("attn_mask=", """
     dots = torch.einsum("b h i d, b h j d -> b h i j", q, k) * self.scale / 2  # a
     dots += self.table.permute(2, 0, 1).to(dots.dtype)
     unrelated = T + 1
     if mask is not None:
         dots = torch.where(mask[:, None], dots, -torch.inf)
     dots = self.attend(dots)
     if self.drop is not None:
         dots = self.drop_weights(dots)
     y = torch.einsum("bhij,bhjd->bhid", dots, v) * unrelated  # b"""),
    ("[None]", """
     q, k, v = q.flatten(0, 1), k.flatten(0, 1).mT, v.flatten(0, 1)
     y = torch.bmm(torch.softmax(torch.bmm(q, k) / 4, 2), v)  # a b"""),
    ("no known equivalent of `att.softmax(-2)`", """
     att = q @ k.mT  # a
     y = att.softmax(-2) @ v  # b"""),
    ("no known equivalent", """
     att = (q @ k.mT + self.table.permute(2, 0, 1)) * self.scale  # a
     y = att.softmax(-1) @ v  # b"""),
    ("no known equivalent", """
     att = (q @ k.mT).masked_fill(self.past[:, :, :T, :T] == 0, -5)  # a
     y = att.softmax(-1) @ v  # b"""),
    ("no known equivalent", """
     narrow = torch.float8_e4m3fn
     att = q @ k.mT  # a
     y = att.softmax(-1).to(narrow).to(v.dtype) @ v  # b"""),
    ("is changed between its two GEMMs", """
     att = q @ k.mT  # a
     q = q * 2
     y = att.softmax(-1) @ v  # b""")]
COMPARISON = """
import runpy, sys, torch
for old in sys.argv[1:]:
    for has_mask in (False, True):
        results = []
        for file in (old, old.replace("old", "new")):
            torch.manual_seed(0)
            q, k, v = inputs = [torch.randn(2, 3, 7, 8, dtype=torch.float64, requires_grad=True) for _ in range(3)]
            mask = (torch.rand(2, 7, 7) > 0.5) | torch.eye(7).bool()
            y = runpy.run_path(file)["Attention"]().eval()(q, k, v, mask if has_mask else None)
            results.append([y, *torch.autograd.grad(y.square().sum(), inputs)])
        torch.testing.assert_close(*results, rtol=1e-4, atol=1e-4, msg=lambda text: f"{old}: {text}")
"""


class Edits(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name).resolve()

    def answer(self, text: str, *changes: tuple[str, ...], name: str = "train.py", rule: str = "") -> Any:
        """A change is an action, its lines as letters that the lines' comments have, and its arguments."""
        file = self.folder / name
        file.write_bytes(text.encode())
        comments = [line.partition("  # ")[2].split() for line in text.splitlines()]
        request = {"folder": str(self.folder), "hunks": [], "rule": rule, "files": [str(file)], "changes": [
            {"action": action, "file": str(file), "arguments": arguments,
             "lines": [next(n for n, words in enumerate(comments, 1) if mark in words) for mark in marks]}
            for action, marks, *arguments in changes]}
        done = subprocess.run([PYTHON, "-I", "-S", "-B", EDITOR], input=json.dumps(request), capture_output=True,
                              text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(file.read_bytes(), text.encode())
        return json.loads(done.stdout)

    def edited(self, text: str, *changes: tuple[str, ...], name: str = "train.py") -> str:
        answer = self.answer(text, *changes, name=name)
        if "reason" in answer:
            return answer["reason"]
        subprocess.run(["git", "apply", "--whitespace=nowarn"], cwd=answer["folder"], input=answer["diff"].encode(),
                       check=True)
        return (self.folder / name).read_bytes().decode()

    def test_a_fused_attention_has_the_results_and_gradients_of_the_original(self) -> None:
        originals = []
        for number, (expected, form) in enumerate(ATTENTION_FORMS):
            text = ATTENTION.format(textwrap.indent(textwrap.dedent(form).strip(), " " * 8))
            edited = self.edited(text, ("sdpa", "ab", "3" if "bmm" in form else "4"), name=f"new{number}.py")
            self.assertIn(expected, edited)
            if "scaled_dot_product_attention" in edited:
                self.assertNotRegex(edited.partition("def forward")[2], "softmax|attend")
                originals.append(f"old{number}.py")
                (self.folder / originals[-1]).write_text(text)
        self.assertEqual(len(originals), 5)
        self.assertIn("dropout_p=self.drop_weights.p if self.drop_weights.training else 0.0",
                      (self.folder / "new0.py").read_text())
        subprocess.run([PYTHON, "-c", COMPARISON, *originals], cwd=self.folder, check=True)

    def test_a_patch_keeps_line_ends_tabs_and_a_missing_last_newline(self) -> None:
        text = "\ufeffimport torch\r\ndef train(é):\r\n\tloss = net(é)  # a\r\n\tloss.backward()  # b"
        self.assertEqual(self.edited(text, ("enclose", "ab", "torch.autocast(d)"), name="my train.py"),
                         text.replace("\tloss =", "\twith torch.autocast(d, cache_enabled=False):\r\n\t\tloss ="))

    def test_a_patch_applies_from_a_folder_inside_a_repository_or_beside_the_file(self) -> None:
        subprocess.run(["git", "init", "-q", self.folder], check=True)
        for name in ("run", "source"):
            (self.folder / name).mkdir()
        self.folder /= "run"
        for name in ("train.py", "../source/train.py"):
            self.assertEqual(self.edited("a()  # a\n", ("insert", "a", "b()"), name=name), "b()\na()  # a\n")

    def test_autocast_encloses_the_loss_but_never_a_backward_pass_or_an_update(self) -> None:
        context = "with torch.autocast(d, cache_enabled=False):\n"
        for text, expected in (
                ("y = net(x)  # a\nloss = f(y)\nlog(y)\nloss.backward()  # b\n",
                 context + "    y = net(x)  # a\n    loss = f(y)\ny = in_fp32(y)\nlog(y)\nloss.backward()  # b\n"),
                ("loss = net(x)  # a\nn += 1\nupdate(loss, n)  # b\n",
                 "    loss = net(x)  # a\nloss = in_fp32(loss)\nn +="),
                ("o = net(x)  # a\ny = o.pop('y')\nloss = f(y)\nloss.backward()  # b\nlog(y)\n", "y = in_fp32(y)"),
                ("y = next(iter(net(x)))  # a\nloss = f(y)\nloss.backward()  # b\nlog(y)\n", "y = in_fp32(y)"),
                ("y = net(x)  # a\nloss = f(y)\nloss.backward()  # b\nlog(scale(y))\n", "y = in_fp32(y)"),
                ("loss = net(x)  # a\nscaler.scale(loss).backward()  # b\n", "# a\nscaler.scale(loss)"),
                ("loss = 0\nnet(x).mean().backward()  # a b\n", "also run a backward pass"),
                ("with autocast(enabled=False):\n    loss = net(x)  # a\nloss.backward()  # b\n",
                 "False):\n    with torch.autocast(d, cache_enabled=False):\n        loss = net(x)"),
                ("y = net(x)  # a\nother.step()\nloss = f(y)\nloss.backward()  # b\n", "or an update"),
                ("y = net(x, '''a  # a\nb''')\ny.backward()  # b\n", "would change a string")):
            self.assertIn(expected, self.edited(text, ("enclose", "ab", "torch.autocast(d)")))

    def test_a_keyword_is_passed_in_any_form_of_call(self) -> None:
        for call, expected in (("Adam((p))", "Adam((p), fused=True)"), ("Adam(p,)", "Adam(p,fused=True)"),
                               ("kind(p, fused=args.fused)", "kind(p, fused=True)"),
                               ("wrap(Adam(p))", "wrap(Adam(p, fused=True))"),
                               ("Adam(p, **options)", 'Adam(p, **{**options, "fused": True})')):
            self.assertEqual(self.edited(f"o = {call}  # a\n", ("keyword", "a", "Adam *", "fused", "True")),
                             f"o = {expected}  # a\n")

    def test_the_scripts_own_flag_replaces_the_patch_only_if_it_does_nothing_else(self) -> None:
        text = ("parser.add_argument('--compile', action='store_true')\n"
                "if args.compile:\n    net = torch.compile(net)\n{}train(net)  # a\n")
        for more, expected in (("", ("compile", "", False)),
                               ("    lr = 1\n", ("", "`args.compile` in train.py", True))):
            answer = self.answer(text.format(more), ("insert", "a", "net.compile()"), rule="compile")
            self.assertEqual((answer["flag"], answer["switch"], bool(answer["diff"])), expected)

    def test_an_edit_on_the_command_line_has_the_conditions_of_its_rule(self) -> None:
        text = "def forward(self):\n    self.calls += 1\ndef on_epoch_end(net):\n    net.register_forward_hook(f)\n"
        self.assertIn("side effects", self.answer(text, rule="checkpointing")["reason"])
        self.assertIn("may add a hook", self.answer(text, rule="compile")["reason"])
        for rule in ("fused_optimizer", "autocast"):
            self.assertEqual(self.answer(text, rule=rule)["diff"], "")

    def test_a_compilers_failure_is_summarized_by_its_cause(self) -> None:
        code = ("from stepcast_capture.errors import message_of\nerror = RuntimeError('the backend raised:')\n"
                "error.inner_exception = KeyError(7)\nprint(message_of(error, 'failed', ''))")
        text = subprocess.check_output([PYTHON, "-B", "-c", code], cwd=EDITOR.parents[2], text=True)
        self.assertEqual(text.splitlines()[0], "failed: RuntimeError: the backend raised: KeyError: 7.")

    def test_a_crash_of_the_patcher_is_not_blamed_on_the_script(self) -> None:
        self.assertIn("stepcast's patcher has a bug", self.edited("a()  # a\n", ("unknown", "a")))

    def test_a_loop_over_weights_becomes_foreach_calls_with_the_same_results(self) -> None:
        start = ("import torch\ntorch.manual_seed(0)\ndecay = 0.9\n"
                 "weights, means = ({name: torch.randn(name) for name in (2, 3, 4)} for _ in range(2))\n")
        end = "print([mean.round(decimals=4).tolist() for mean in means.values()])\n"
        loops = ("for mean, weight in zip(means.values(), weights.values()):\n"
                 "    mean.detach().mul_(decay).add_(weight, alpha=1 - decay)  # a\n"
                 "for name in weights:\n    if name > 2:\n"
                 "        means[name].sub_((1 - decay) * (means[name] - weights[name].data))  # b\n")
        edited = self.edited(start + loops + end, ("foreach", "ab"))
        self.assertEqual(edited.count("torch._foreach_"), 5)
        self.assertIn("torch._foreach_add_([mean.detach() for mean, weight in items], [weight for", edited)
        original, changed = subprocess.run([PYTHON, "-c", start + loops + end + edited], capture_output=True, text=True,
                                           check=True).stdout.splitlines()
        self.assertEqual(original, changed)
        for body in ("total += p.sum()", "p.add_(torch.randn(3))", "p.mul_(1 / p)"):
            self.assertIn("no known equivalent", self.edited(f"for p in ps:\n    {body}  # a\n", ("foreach", "a")))

    def test_blocks_of_one_class_in_two_lists_are_recomputed_once(self) -> None:
        text = ("import torch\nclass Block(torch.nn.Module):\n    def forward(self, x):\n        print('run')\n"
                "        return x.sin()\nfirst, second = [Block()], [Block()]\n"
                "for block in [*first, *second]:  # a\n    block(torch.ones(1, requires_grad=True)).backward()\n")
        edited = self.edited(text, ("checkpoint", "a", "first"), ("checkpoint", "a", "second"))
        self.assertEqual(subprocess.check_output([PYTHON, "-c", edited], text=True), "run\n" * 4)

    def test_a_compiled_loss_gets_its_inputs_and_returns_what_is_used_later(self) -> None:
        edited = self.edited("import torch\ndef loss(logits, y):\n    p = logits.log_softmax(-1)  # a\n"
                             "    total = p[y].sum() / SIZE  # b\n    return total\n", ("compile", "ab", "fused"))
        self.assertIn("@torch.compile\ndef fused(logits, y):\n    p = logits", edited)
        self.assertIn("    return total\n\n\ndef loss(logits, y):\n    total = fused(logits, y)\n", edited)

    def test_a_compiled_loss_takes_no_variable_that_may_be_unassigned(self) -> None:
        text = ("import torch\ndef loss(logits, scale):\n    if scale:\n        extra = 1\n{}"
                "    total = logits.log_softmax(-1).sum()  # a\n    if scale:\n        total = total * extra\n"
                "    return total / 2  # b\n")
        self.assertIn("`extra` in train.py is assigned only in a branch",
                      self.edited(text.format(""), ("compile", "ab", "fused")))
        self.assertIn("return fused(logits, scale, extra)",
                      self.edited(text.format("    else:\n        extra = 0\n"), ("compile", "ab", "fused")))
        text = ("import torch\ndef loss(logits, scale):\n    if scale:\n        total = logits.sum()  # a\n"
                "    else:\n        total = logits.mean()\n    return total / 2  # b\n")
        self.assertIn("return fused(scale, logits)", self.edited(text, ("compile", "ab", "fused")))


if __name__ == "__main__":
    main(SampledTests())
