"""Adds a branch with scaled_dot_product_attention (SDPA) to hand-written attention, which stays as the other branch.

It follows the scores through the statements from the GEMM of the queries and keys to the GEMM with the values, and
accepts only scaling, Boolean masks, casts, one softmax over the keys, and dropout. It reads nothing but these
statements' function: fused_attention() in guards.py tests the operands in every call, and gets each mask as it is then.
"""
from __future__ import annotations

import ast
import re
from typing import Any

from stepcast_capture.edits.program import Program
from stepcast_capture.edits.source import (ATOMS, NoPatch, Source, ancestors, called_name, enclosing, is_stored,
                                           library_path, name_of, names_in, nodes_in, parent_of, variables_in)

CASTS = {"float": "", "contiguous": "", "half": "torch.float16", "bfloat16": "torch.bfloat16"}
SWAPS_LAST_TWO = {4: r"\.(mT|transpose\((-1, -2|-2, -1|2, 3|3, 2)\)|permute\(0, 1, 3, 2\))$",
                  3: r"\.(mT|transpose\((-1, -2|-2, -1|1, 2|2, 1)\)|permute\(0, 2, 1\))$"}
# The sizes of the scores that the queries or the keys have too.
SIZE = r"(?:size\(|shape\[)-([12])[)\]]"
# The functions and methods whose calls may be reordered, since they have no effect and draw no random numbers.
PURE = """size dim len float int bool max min hasattr getattr isinstance sqrt pow finfo view reshape flatten unflatten
    squeeze unsqueeze transpose permute expand expand_as repeat repeat_interleave contiguous to type_as rearrange arange
    ones zeros full ones_like tril triu eq ne logical_not normalize""".split()
# SDPA has neither a double backward pass nor forward-mode derivatives, and its forward pass cannot foresee them.
DIFFERENTIATES_AGAIN = r"(torch\.(func|autograd\.(functional|forward_ad|grad(grad)?check|grad$))|functorch)\b"
READS_VARIABLES = ("locals", "vars", "eval", "exec", "_getframe", "currentframe")


def _operands(call: Any) -> tuple[Any, list[Any]]:
    """Returns the tensor and the other arguments of both x.f(a) and torch.f(x, a), or None for another function."""
    if library_path(call.func).startswith("torch."):
        return next(iter(call.args), None), call.args[1:]
    return getattr(call.func, "value", None), call.args


def _keyword(call: ast.Call, name: str, otherwise: list[Any]) -> Any:
    return next((each.value for each in call.keywords if each.arg == name), otherwise[0] if otherwise else None)


def _atom(code: str) -> str:
    is_atom = isinstance(ast.parse(code, mode="eval").body, (*ATOMS, ast.Constant, ast.List))
    return code if is_atom else f"({code})"


def _reject(node: ast.AST) -> NoPatch:
    return NoPatch(f"SDPA has no known equivalent of `{ast.unparse(node).splitlines()[0][:60]}`")


class Attention:
    def __init__(self, source: Source, program: Program, statements: list[Any], dimensions: int) -> None:
        self._source, self._program, self._statements, self._dimensions = source, program, statements, dimensions
        self._scores: set[str] = set()  # the variables that hold the scores or the probabilities
        self._latest = ""  # the one among them that was assigned last
        self._statement: Any = None
        self._branches: list[tuple[Any, bool]] = []  # the tests around that statement, and their values
        self._has_softmax = False
        self._query = self._key = self._value = ""
        self._arguments: dict[str, str] = {}  # of fused_attention()
        self._lists: dict[str, list[str]] = {"fills": [], "linears": [], "dtypes": []}
        self._masks: list[tuple[Any, str]] = []  # each mask that is True where it hides, with its statement
        self._steps: list[Any] = []  # the statements that compute the scores

    def fuse(self) -> None:
        source, (*earlier, last) = self._source, self._statements
        gemm, probabilities, value = self._values_gemm(last)
        self._value = ast.unparse(value)
        for statement in earlier:
            self._follow(statement)
        self._statement = last
        self._step(probabilities)
        if not self._has_softmax or self._uses_scores(value):
            raise _reject(last)
        self._accept_calls([value, *(node for node in ast.walk(last) if isinstance(node, ast.Call) and
                                     (node.end_lineno, node.end_col_offset) <= (gemm.lineno, gemm.col_offset))])
        self._require_unused_scores(gemm)
        attend, masks = source.unused_name("attend", last), source.unused_name("masks", last)
        lists = {name: f"[{', '.join(items)}]" for name, items in self._lists.items() if items}
        arguments = [f"{self._query}, {self._key}" + ", dims=3" * (self._dimensions == 3),
                     *(f"{name}={code}" for name, code in {**self._arguments, **lists}.items())]
        start = [f"{attend} = {source.guard('fused_attention')}(",
                 *source.indented([f"{self._without_scores(each)}," for each in arguments]), ")"]
        call = f"{attend}({source.text(value)}{f', *{masks}' * bool(self._masks)})"
        fused = [f"{masks} = []"] * bool(self._masks) + [
            self._without_scores(line) for line in (*self._rewritten(earlier, masks), *self._appends(last, masks))]
        ending = ast.unparse(last).replace(ast.unparse(gemm), call)
        start[0] = source.comparison(
            old="\n".join([*map(ast.unparse, earlier), f"result = {ast.unparse(gemm)}"]),
            new="\n".join([*start, *fused, f"result = {call}"]), premise=attend) + start[0]
        source.replace_statements(self._statements, [
            *start, f"if {attend} is not None:", *source.indented([*fused, self._without_scores(ending)]),
            "else:", *source.indented(source.lines_of(self._statements))])

    def _appends(self, statement: Any, masks: str) -> list[str]:
        return [f"{masks}.append({text})" for owner, text in self._masks if owner is statement]

    def _rewritten(self, statements: list[Any], masks: str) -> list[str]:
        """Returns the lines of `statements` without the scores. Each mask is computed where the script applied it."""
        source, lines = self._source, []
        for statement in statements:
            if not isinstance(statement, ast.If):
                lines += self._appends(statement, masks) if statement in self._steps else [ast.unparse(statement)]
                continue
            body, otherwise = self._rewritten(statement.body, masks), self._rewritten(statement.orelse, masks)
            if body or otherwise:
                lines += [f"if {ast.unparse(statement.test)}:", *source.indented(body or ["pass"]),
                          *(["else:", *source.indented(otherwise)] if otherwise else [])]
        return lines

    def _require_unused_scores(self, gemm: Any) -> None:
        """The branch with SDPA does not assign the scores, so no other code of the function may read or return them."""
        first, last = self._statements[0], self._statements[-1]
        function, block, inside = enclosing(last), self._source.block_of(last), nodes_in([*self._statements[:-1], gemm])

        def reads_scores(node: Any) -> bool:
            if not isinstance(node, ast.Name) or node.id not in self._scores or node in inside:
                return bool(self._scores & set(getattr(node, "names", ()))) or called_name(node) in READS_VARIABLES
            is_assigned = isinstance(node.ctx, ast.Store) and not isinstance(parent_of(node), ast.AugAssign)
            is_earlier = node.lineno < first.lineno and not enclosing(last, (ast.For, ast.While))
            is_replaced = any(isinstance(each, ast.Assign) and node.id in variables_in(each.targets, ast.Store) and
                              (each.end_lineno or 0) < node.lineno <= block[-1].end_lineno
                              for each in block[block.index(last):])
            return enclosing(node, (ast.FunctionDef, ast.Lambda, ast.GeneratorExp)) is not function or not (
                is_assigned or is_earlier or is_replaced or last in ancestors(node) and self._is_metadata(node))

        self._program.forbid((node if isinstance(node, ast.stmt) else enclosing(node, ast.stmt)
                              for node in ast.walk(function) if reads_scores(node)),
                             "uses the attention weights, which SDPA does not compute")

    def _is_pure(self, call: Any) -> bool:
        name = called_name(call)
        return name in PURE and name not in self._program.functions and \
            name_of(getattr(call.func, "value", None)) != "self"

    def _accept_calls(self, nodes: list[Any]) -> None:
        """Accepts code that runs before SDPA, although the script ran it after some of the attention."""
        for node in nodes_in(nodes):
            if isinstance(node, ast.Call) and not self._is_pure(node):
                if name_of(getattr(node.func, "value", None)) != "self" or self._branches:
                    raise _reject(node)
                self._lists["linears"].append(self._early(node.func))
            elif is_stored(node) and (isinstance(node, (ast.Attribute, ast.Subscript)) or
                                      name_of(node) in variables_in(ast.parse(f"{self._query}, {self._key}"))):
                raise NoPatch("an operand of the attention is changed between its two GEMMs, or may be")

    def _early(self, node: Any) -> str:
        """Returns the text of an expression that the patch evaluates before the first GEMM."""
        assigned = variables_in([each for each in nodes_in(self._statements) if isinstance(each, ast.Assign) and
                                 (each.end_lineno or 0) < node.lineno], ast.Store)
        for each in ast.walk(node):
            if isinstance(each, ast.Call) and not self._is_pure(each) or isinstance(each, ast.NamedExpr) or \
                    isinstance(each, ast.Name) and each.id in assigned and not self._is_metadata(each) or \
                    isinstance(each, ast.Attribute) and each.attr in self._program.functions:
                raise _reject(node)
        return self._source.text(node)

    def _conditional(self, code: str, otherwise: str) -> str:
        """Returns an expression that is `code` if the current statement runs."""
        tests = [("" if value else "not ") + _atom(self._early(test)) for test, value in self._branches]
        return f"{_atom(code)} if {' and '.join(tests)} else {otherwise}" if tests else code

    def _uses_scores(self, node: ast.AST) -> bool:
        return any(name.id in self._scores and not self._is_metadata(name) for name in names_in(node))

    def _is_metadata(self, name: ast.Name) -> bool:
        """Returns whether `name` is the scores, of which only the device, the dtype or one of the last two sizes is
        read. The queries and the keys can stand in for these."""
        return name.id in self._scores and any(re.fullmatch(rf"{name.id}\.(device|dtype|{SIZE})", ast.unparse(each))
                                               for each in list(ancestors(name))[:2] if isinstance(each, ast.expr))

    def _without_scores(self, line: str) -> str:
        sizes = {"2": f"{_atom(self._query)}.size(-2)", "1": f"{_atom(self._key)}.size(-2)"}
        for name in self._scores:
            line = re.sub(rf"(?<![\w.]){name}\.{SIZE}", lambda found: sizes[found[1]], line)
            line = re.sub(rf"(?<![\w.]){name}(?=\.(device|dtype)\b)", lambda _: _atom(self._query), line)
        return line

    def _follow(self, statement: Any) -> None:
        """Adds what `statement` does to the scores."""
        if isinstance(statement, ast.If) and self._query and not self._uses_scores(statement.test):
            self._accept_calls([statement.test])
            for block, value in ((statement.body, True), (statement.orelse, False)):
                self._branches.append((statement.test, value))
                for each in block:
                    self._follow(each)
                self._branches.pop()
            return
        if self._query and isinstance(statement, (ast.Assign, ast.Assert, ast.Raise)) and \
                not self._uses_scores(statement) and not variables_in(statement, ast.Store) & self._scores:
            return self._accept_calls([] if isinstance(statement, ast.Raise) else [statement])
        self._statement = statement
        self._steps.append(statement)
        if isinstance(statement, ast.AugAssign) and ast.unparse(statement.target) == self._latest:
            self._step(ast.BinOp(ast.Name(self._latest, ast.Load()), statement.op, statement.value))
        elif isinstance(statement, ast.Expr) and called_name(statement.value).endswith("_") and all(
                called_name(each).endswith("_") for each in ast.walk(statement)
                if isinstance(each, ast.Call) and self._uses_scores(each)):
            self._step(statement.value)
        elif isinstance(statement, ast.Assign) and isinstance(target := statement.targets[0], ast.Name) and \
                len(statement.targets) == 1 and (not self._branches or target.id == self._latest):
            self._step(statement.value)
            self._latest = target.id
            self._scores.add(target.id)
        else:
            raise _reject(statement)

    def _step(self, node: Any) -> None:
        """Adds what the expression `node`, whose value is the scores or the probabilities, does to them."""
        if isinstance(node, ast.Name) and node.id == self._latest:
            return
        if not self._query and (operands := self._gemm(node, "{0}ac,{0}bc->{0}ab")):
            return self._start(*operands)
        if isinstance(node, ast.BinOp):
            return self._arithmetic(node)
        if not isinstance(node, ast.Call) or any(each.arg in (None, "out") for each in node.keywords):
            raise _reject(node)
        name, (tensor, others) = called_name(node).rstrip("_"), _operands(node)
        if name == "where" and len(others) == 2 and library_path(node.func):
            self._step(others[0])
            return self._add_mask(node, f"~{self._source.operand(tensor)}", tensor, others[1])
        if not (tensor and self._has_scores(tensor)):
            return self._module(node)
        self._step(tensor)
        if name == "masked_fill" and len(others) + len(node.keywords) == 2:
            mask = _keyword(node, "mask", others)
            self._add_mask(node, self._source.text(mask), mask, _keyword(node, "value", others[1:]))
        elif name == "softmax" and len(others) <= 1:
            self._softmax(node, _keyword(node, "dim", others))
            self._cast(_keyword(node, "dtype", []))
        elif name == "dropout" and (rate := _keyword(node, "p", others)):
            is_on = _keyword(node, "train", []) or _keyword(node, "training", others[1:])
            self._drop(node, f"{_atom(self._early(rate))} if {_atom(self._early(is_on))} else 0.0" if is_on else
                       self._early(rate))
        elif name in ("mul", "div") and len(others) == 1 and not node.keywords:
            self._multiply(node, others[0], "*" if name == "mul" else "/")
        elif name in ("to", "type", "type_as") and len(others) + len(node.keywords) == 1:
            self._cast(_keyword(node, "dtype", others) or node, ".dtype" * (name == "type_as"))
        elif name in CASTS and not others:
            self._lists["dtypes"] += filter(None, [CASTS[name]])
        else:
            raise _reject(node)

    def _module(self, call: Any) -> None:
        """Follows a module such as self.attn_dropout, which fused_attention() requires to be Softmax or Dropout."""
        if len(call.args) != 1 or call.keywords:
            raise _reject(call)
        self._step(call.args[0])
        if self._has_softmax:
            return self._drop(call, self._early(call.func))
        if library_path(getattr(call.func, "func", None)) == "torch.nn.Softmax":
            return self._softmax(call, _keyword(call.func, "dim", call.func.args))
        self._softmax(call, ast.Constant(-1))
        self._arguments["softmax"] = self._early(call.func)

    def _cast(self, target: Any, member: str = "") -> None:
        own = [f"{each}.dtype" for each in (self._query, self._value, *self._scores)]
        if target and ast.unparse(target) + member not in (*own, "torch.float32", "torch.float"):
            self._lists["dtypes"].append(self._conditional(_atom(self._early(target)) + member, "torch.float32"))

    def _gemm(self, node: Any, equation: str) -> tuple[Any, Any, bool] | None:
        """Returns the operands of a batched GEMM, and whether it is an einsum with the given equation."""
        if isinstance(node, ast.BinOp) and isinstance(node.op, ast.MatMult):
            return node.left, node.right, False
        name = called_name(node)
        if name in ("matmul", "bmm") and not node.keywords and len(_operands(node)[1]) == 1:
            return _operands(node)[0], _operands(node)[1][0], False
        if name != "einsum" or library_path(node.func) != "torch.einsum" or len(node.args) != 3 or \
                not isinstance(getattr(node.args[0], "value", None), str):
            return None
        given, wanted = node.args[0].value.replace(" ", ""), equation.format("xy"[:self._dimensions - 2])
        # Two equations are the same if their letters repeat in the same pattern.
        if [given.index(letter) for letter in given] != [wanted.index(letter) for letter in wanted]:
            raise _reject(node)
        return node.args[1], node.args[2], True

    def _values_gemm(self, statement: Any) -> tuple[Any, Any, Any]:
        """Returns the GEMM of the probabilities and the values in `statement`, and both operands."""
        assigned = variables_in(self._statements[:-1], ast.Store)
        for node in ast.walk(statement) if not hasattr(statement, "body") else ():
            operands = self._gemm(node, "{0}ab,{0}bc->{0}ac")
            if operands and (variables_in(operands[0]) & assigned or self._has_scores(operands[0])) and \
                    not enclosing(node, (ast.Lambda, ast.GeneratorExp, ast.ListComp, ast.IfExp, ast.BoolOp)) and \
                    ast.unparse(statement).count(ast.unparse(node)) == 1:
                return node, operands[0], operands[1]
        raise _reject(statement)

    def _start(self, query: Any, key: Any, is_einsum: bool) -> None:
        self._query, self._key = self._early(query), self._early(key)
        if is_einsum:
            return
        member = getattr(key, "func", key)
        if isinstance(member, ast.Attribute) and re.search(SWAPS_LAST_TWO[self._dimensions], ast.unparse(key)):
            self._key = self._source.text(member.value)
        else:  # The keys arrive transposed, and the fused kernels need their last dimension contiguous.
            self._key = f"{_atom(self._key)}.mT.contiguous()"

    def _has_scores(self, node: ast.AST) -> bool:
        return self._uses_scores(node) if self._query else any(
            isinstance(each, ast.MatMult) or called_name(each) in ("matmul", "bmm", "einsum")
            for each in ast.walk(node))

    def _arithmetic(self, node: Any) -> None:
        is_left = self._has_scores(node.left)
        scores, other = (node.left, node.right) if is_left else (node.right, node.left)
        if isinstance(node.op, (ast.Add, ast.Sub)):
            # If a large finite value is added to all scores of a query, the fused kernels compute other gradients.
            raise NoPatch(f"`{ast.unparse(other)[:60]}` may hide all scores of a query, which SDPA treats differently")
        if not (isinstance(node.op, ast.Mult) or isinstance(node.op, ast.Div) and is_left):
            raise _reject(node)
        self._step(scores)
        self._multiply(node, other, "*" if isinstance(node.op, ast.Mult) else "/")

    def _multiply(self, node: Any, factor: Any, operator: str) -> None:
        if self._has_softmax or self._uses_scores(factor):
            raise _reject(node)
        code, scale = self._conditional(self._early(factor), "1"), self._arguments.get("scale")
        self._arguments["scale"] = code if operator == "*" and not scale else \
            f"{_atom(scale or '1')} {operator} {_atom(code)}"
        self._lists["fills"] = [f"{_atom(fill)} {operator} {_atom(code)}" for fill in self._lists["fills"]]

    def _add_mask(self, node: Any, hides: str, mask: Any, fill: Any) -> None:
        if self._has_softmax or self._uses_scores(mask) or self._uses_scores(fill):
            raise _reject(node)
        self._masks.append((self._statement, hides))
        self._lists["fills"].append(self._early(fill))

    def _softmax(self, node: Any, dimension: Any) -> None:
        if self._has_softmax or self._branches or \
                ast.unparse(dimension or node) not in ("-1", str(self._dimensions - 1)):
            raise _reject(node)
        self._has_softmax = True

    def _drop(self, node: Any, rate: str) -> None:
        if "dropout" in self._arguments or not self._has_softmax:
            raise _reject(node)
        self._arguments["dropout"] = self._conditional(rate, "0.0")


def _may_differentiate_again(node: Any) -> bool:
    if name_of(node) == "create_graph" and isinstance(node, ast.keyword):
        return getattr(node.value, "value", None) is not False
    return getattr(node, "value", None) == "create_graph" or called_name(node) == "backward" and \
        (len(node.args) > 2 or any(isinstance(each, ast.Starred) for each in node.args)) or \
        bool(re.match(DIFFERENTIATES_AGAIN, library_path(node)))


def fuse(source: Source, program: Program, lines: list[int], dimensions: str) -> None:
    """`lines` are those of the two GEMMs, and `dimensions` is the number of dimensions of the scores."""
    statements = source.statements_between(*map(source.statement_at, lines))
    if not statements or not enclosing(statements[0]):
        raise NoPatch("the two GEMMs of the attention are not in one sequence of statements of a function")
    program.forbid(filter(_may_differentiate_again, program.nodes), "may need a double backward pass, which SDPA lacks")
    program.forbid((node for node in program.nodes if is_stored(node) and library_path(node).startswith("torch.") and
                    not library_path(node).startswith(("torch.backends.", "torch._"))), "replaces a part of PyTorch")
    program.forbid((node for node in program.nodes if library_path(node) == "torch.jit.script" and
                    node not in getattr(parent_of(node), "decorator_list", ())), "could not compile the patched code")
    Attention(source, program, statements, int(dimensions)).fuse()
