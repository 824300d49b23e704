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
# Each form has a text that its patch must have, or the reason for which it gets no patch.
ATTENTION_FORMS = [
    ("masks.append(self.past[:, :, :T, :T] == 0)", """
     att = (q @ k.transpose(-2, -1)) * (1.0 / math.sqrt(k.size(-1)))  # a
     att = att.masked_fill(self.past[:, :, :T, :T] == 0, float("-inf"))
     att = self.drop_weights(F.softmax(att, dim=-1))
     y = (att @ v).transpose(1, 2)  # b"""),
    ("dropout=0.5 if self.training else 0.0", """
     att = q @ k.mT  # a
     att.masked_fill_(self.window[:T, :T] == 0, -1e9)
     y = torch.dropout(att.softmax(-1), 0.5, train=self.training) @ v  # b"""),
    ("fills=[torch.finfo((q / 2).dtype).min]", """
     scores = torch.matmul(q / 2, k.transpose(2, 3))  # a
     if mask is not None:
         mask = mask.unsqueeze(1)
         scores = scores.masked_fill(~mask, torch.finfo(scores.dtype).min)
     weights = F.dropout(F.softmax(scores.float(), dim=-1).type_as(q), 0.1, self.training)
     y = torch.matmul(weights, v)  # b"""),
    ("softmax=self.attend", """
     dots = torch.einsum("b h i d, b h j d -> b h i j", q, k) * self.scale / 2  # a
     unrelated = T + 1
     if mask is not None:
         dots = torch.where(mask[:, None], dots, -torch.inf)
     dots = self.attend(dots)
     if self.drop is not None:
         dots = self.drop_weights(dots)
     y = torch.einsum("bhij,bhjd->bhid", dots, v) * unrelated  # b"""),
    ("dims=3", """
     q, k, v = q.flatten(0, 1), k.flatten(0, 1).mT, v.flatten(0, 1)
     y = torch.bmm(torch.softmax(torch.bmm(q, k) / 4, 2), v)  # a b"""),
    ("no known equivalent of `att.softmax(-2)`", """
     att = q @ k.mT  # a
     y = att.softmax(-2) @ v  # b"""),
    ("may hide all scores", """
     att = (q @ k.mT + self.table.permute(2, 0, 1)) * self.scale  # a
     y = att.softmax(-1) @ v  # b"""),
    ("is changed between its two GEMMs", """
     att = q @ k.mT  # a
     q = q * 2
     y = att.softmax(-1) @ v  # b""")]
COMPARISON = """
import runpy, sys, torch
from unittest import mock
for old in sys.argv[1:]:
    for has_mask in (False, True):
        results = []
        for file in (old, old.replace("old", "new")):
            torch.manual_seed(0)
            q, k, v = inputs = [torch.randn(2, 3, 7, 8, dtype=torch.float64, requires_grad=True) for _ in range(3)]
            mask = (torch.rand(2, 7, 7) > 0.5) | torch.eye(7).bool()
            with mock.patch("torch.nn.functional.scaled_dot_product_attention",
                            wraps=torch.nn.functional.scaled_dot_product_attention) as sdpa:
                y = runpy.run_path(file)["Attention"]().eval()(q, k, v, mask if has_mask else None)
            assert sdpa.called == (file != old), file
            results.append([y, *torch.autograd.grad(y.square().sum(), inputs)])
        torch.testing.assert_close(*results, rtol=1e-4, atol=1e-4, msg=lambda text: f"{old}: {text}")
torch.compile(runpy.run_path("new0.py")["Attention"](), fullgraph=True, backend="eager")(q, k, v, None)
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
                self.assertIn(form.splitlines()[-1].strip(), edited.rpartition("else:")[2])
                originals.append(f"old{number}.py")
                (self.folder / originals[-1]).write_text(text)
        self.assertEqual(len(originals), 5)
        subprocess.run([PYTHON, "-c", COMPARISON, *originals], cwd=self.folder, check=True)

    def test_a_double_backward_pass_in_a_module_that_is_imported_later_prevents_sdpa(self) -> None:
        (self.folder / "penalty.py").write_text("def r1(loss): loss.backward(create_graph=True)\n")
        text = ATTENTION.format("        y = (q @ k.mT).softmax(-1) @ v  # a b") + "def f(): from penalty import r1\n"
        self.assertIn("in penalty.py may need a double backward", self.edited(text, ("sdpa", "ab", "4")))

    def test_a_patch_keeps_line_ends_tabs_and_a_missing_last_newline(self) -> None:
        text = "\ufeffimport torch\r\ndef train(é):\r\n\tfor p in é.parameters():\r\n\t\tp.mul_(2)  # a\r\n\treturn"
        edited = self.edited(text, ("foreach", "a"), name="my train.py")
        self.assertTrue(edited.startswith("\ufeffimport torch\r\n"))
        self.assertTrue(edited.endswith("\telse:\r\n\t\tfor p in é.parameters():\r\n\t\t\tp.mul_(2)  # a\r\n\treturn"))
        self.assertNotRegex(edited, "[^\r]\n")

    def test_a_patch_applies_from_a_folder_inside_a_repository_or_beside_the_file(self) -> None:
        subprocess.run(["git", "init", "-q", self.folder], check=True)
        for name in ("run", "source"):
            (self.folder / name).mkdir()
        self.folder /= "run"
        for name in ("train.py", "../source/train.py"):
            self.assertIn("torch._foreach_mul_(", self.edited("for p in ps:\n    p.mul_(2)  # a\n", ("foreach", "a"),
                                                              name=name))

    def test_the_scripts_own_flag_is_set_only_if_it_does_nothing_else(self) -> None:
        text = ("parser.add_argument('--compile', action='store_true')\n"
                "if args.compile:\n    net = torch.compile(net)\n{}train(net)  # a\n")
        for more, expected in (("", ("compile", "")), ("    lr = 1\n", ("", "`args.compile` in train.py"))):
            answer = self.answer(text.format(more), rule="compile")
            self.assertEqual((answer["flag"], answer["switch"], answer["diff"]), (*expected, ""))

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
        self.assertEqual(edited.partition("decay = 0.9")[2].count("torch._foreach_"), 5)
        self.assertIn("torch._foreach_add_([mean.detach() for mean, weight in items], [weight for", edited)
        original, changed = subprocess.run([PYTHON, "-c", start + loops + end + edited], capture_output=True, text=True,
                                           check=True).stdout.splitlines()
        self.assertEqual(original, changed)
        for body in ("total += p.sum()", "p.add_(torch.randn(3))", "p.mul_(1 / p)"):
            self.assertIn("no known equivalent", self.edited(f"for p in ps:\n    {body}  # a\n", ("foreach", "a")))


if __name__ == "__main__":
    main(SampledTests())
