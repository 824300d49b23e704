"""Replaces hand-written attention by scaled_dot_product_attention (SDPA).

It follows the scores through the statements from the GEMM of the queries and keys to the GEMM with the values. It
accepts only steps that SDPA computes too: scaling, masks, biases, casts, one softmax over the keys, and dropout.
"""
from __future__ import annotations

import ast
import dataclasses
import re
from typing import Any

from stepcast_capture.edits.causal_masks import constant, triangle
from stepcast_capture.edits.source import NoPatch, Source, called_name, names_in, variables_in

CASTS = ("float", "to", "type", "type_as", "contiguous", "half", "bfloat16")
SWAPS_LAST_TWO = (r"transpose\((-[12], -[12]|[23], [23])\)", r"permute\(0, 1, 3, 2\)")
SWAPS_LAST_TWO_OF_THREE = (r"transpose\((-[12], -[12]|[12], [12])\)", r"permute\(0, 2, 1\)")
HIDES = -1e4  # A score of this value or less gets no weight in the softmax.


@dataclasses.dataclass(frozen=True)
class Mask:
    node: Any
    hides_where: bool | None  # the value of a Boolean mask that hides a score; None for a bias that is added
    statement: Any  # the statement that applies it


def _operands(node: Any) -> tuple[Any, list[Any]]:
    """Returns the tensor and the other arguments of both x.f(a) and torch.f(x, a)."""
    function = node.func
    is_method = isinstance(function, ast.Attribute) and \
        not re.fullmatch(r"torch|th|F|(torch\.)?nn\.functional|functional", ast.unparse(function.value))
    arguments = [function.value, *node.args] if is_method else list(node.args)
    return (arguments[0], arguments[1:]) if arguments else (None, [])


def _keyword(call: ast.Call, name: str, otherwise: list[Any]) -> Any:
    return next((each.value for each in call.keywords if each.arg == name), otherwise[0] if otherwise else None)


class Attention:
    def __init__(self, source: Source, dimensions: int) -> None:
        self._source, self._dimensions = source, dimensions
        self._scores: set[str] = set()  # the variables that hold the scores or the probabilities
        self._latest = ""  # the one among them that was assigned last
        self._statement: Any = None
        self._is_conditional = self._has_softmax = False
        self._query = self._key = self._scale = self._dropout = ""
        self._read: set[str] = set()  # the variables that the call of SDPA reads in place of earlier statements
        self._masks: list[Mask] = []

    def fuse(self, statements: list[Any]) -> None:
        *earlier, last = statements
        own = [each for each in earlier if self._follow(each)]
        gemm, value = self._values_gemm(last)
        kept = [each for each in earlier if each not in own]
        if any(variables_in(each, ast.Store) & self._read for each in kept if own and each.lineno > own[0].lineno):
            raise NoPatch("an operand of the attention is changed between its two GEMMs")
        arguments = [self._query, self._key, self._source.text(value)]
        if self._dimensions == 3:  # The fused kernels take only four dimensions.
            arguments = [f"({each})[None]" if " " in re.sub(r"\(.*\)|\[.*\]", "", each) else f"{each}[None]"
                         for each in arguments]
        arguments += self._mask_arguments(own, last)
        arguments += [f"dropout_p={self._dropout}"] * bool(self._dropout) + [f"scale={self._scale or '1.0'}"]
        call = f"{self._source.alias_of('torch.nn.functional')}.scaled_dot_product_attention({', '.join(arguments)})"
        self._source.replace(gemm, self._without_scores(call) + "[0]" * (self._dimensions == 3))
        for name in names_in([*kept, last]):
            if name.id in self._scores and self._reads_type(name) and gemm not in self._source.ancestors(name):
                self._source.replace(name, self._like_scores())
        later = {name.id for name in names_in(self._source.scope_of(last)) if name.lineno > last.end_lineno} | {
            name.id for name in names_in(last)
            if gemm not in self._source.ancestors(name) and not self._reads_type(name)}
        # A variable that the last statement assigns again no longer holds the scores afterwards.
        if unknown := sorted(self._scores & later - variables_in(last, ast.Store)):
            self._source.insert_before(last, [f"{' = '.join(unknown)} = None  # Fused attention does not compute it."])

    def _uses_scores(self, node: ast.AST) -> bool:
        return any(name.id in self._scores and not self._reads_type(name) for name in names_in(node))

    def _reads_type(self, name: ast.Name) -> bool:
        """Returns whether only the device or the dtype of a variable is read, for which the queries can stand in."""
        return getattr(next(self._source.ancestors(name), None), "attr", "") in ("device", "dtype")

    def _like_scores(self) -> str:
        return self._query if self._query.isidentifier() else f"({self._query})"

    def _without_scores(self, line: str) -> str:
        return re.sub(rf"(?<![\w.])({'|'.join(self._scores)})(?=\.(device|dtype)\b)", lambda _: self._like_scores(),
                      line) if self._scores else line

    def _reject(self, node: ast.AST) -> NoPatch:
        return NoPatch(f"SDPA has no known equivalent of `{ast.unparse(node).splitlines()[0][:60]}`")

    def _follow(self, statement: Any) -> bool:
        """Adds what `statement` does to the scores. Returns False if it does not concern them."""
        updates = isinstance(statement, ast.AugAssign) and ast.unparse(statement.target) in self._scores
        if self._query and not updates and not self._uses_scores(statement) and \
                not variables_in(statement, ast.Store) & self._scores:
            return False
        if isinstance(statement, ast.If) and self._query and not self._uses_scores(statement.test):
            return self._follow_branch(statement)
        self._statement = statement
        if updates:
            self._step(ast.BinOp(ast.Name(statement.target.id, ast.Load()), statement.op, statement.value))
        elif isinstance(statement, ast.Expr) and called_name(statement.value).endswith("_"):
            self._step(statement.value)
        elif isinstance(statement, ast.Assign) and len(statement.targets) == 1 and \
                isinstance(statement.targets[0], ast.Name):
            self._step(statement.value)
            if self._is_conditional and statement.targets[0].id != self._latest:
                raise self._reject(statement)
            self._latest = statement.targets[0].id
            self._scores.add(self._latest)
        else:
            raise self._reject(statement)
        return True

    def _follow_branch(self, branch: Any) -> bool:
        """Follows an `if` that applies a mask, or dropout. Its other statements stay."""
        outer, dropout, scale, has_softmax = self._is_conditional, self._dropout, self._scale, self._has_softmax
        self._is_conditional = True
        own = [each for each in (*branch.body, *branch.orelse) if self._follow(each)]
        self._is_conditional = outer
        if (scale, has_softmax) != (self._scale, self._has_softmax) or \
                dropout != self._dropout and (len(own) > 1 or branch.orelse or len(branch.body) > 1):
            raise self._reject(branch)
        if dropout != self._dropout:
            self._dropout = f"({self._dropout}) if {self._source.text(branch.test)} else 0.0"
        return True

    def _step(self, node: Any) -> None:
        """Adds what the expression `node`, whose value is the scores or the probabilities, does to them."""
        if isinstance(node, ast.Name) and node.id == self._latest:
            return
        if not self._query and (operands := self._gemm(node, "{0}ac,{0}bc->{0}ab")):
            return self._start(node, *operands)
        if isinstance(node, ast.BinOp) and not self._has_softmax:
            return self._arithmetic(node)
        if not isinstance(node, ast.Call):
            raise self._reject(node)
        name = called_name(node).rstrip("_")
        tensor, others = _operands(node)
        if name == "where" and len(others) == 2 and (constant(others[1]) or 0) <= HIDES:
            self._step(others[0])
            return self._add_mask(node, tensor, False)
        # A module of the model, such as self.attn_dropout, takes the scores as its only argument.
        if len(node.args) == 1 and not node.keywords and (kind := self._module_kind(node.func)):
            self._step(node.args[0])
            module = self._source.text(node.func)
            return self._softmax(node, -1) if kind == "Softmax" else \
                self._drop(node, f"{module}.p if {module}.training else 0.0")
        self._step(tensor or node.func)
        if name == "masked_fill" and len(others) + len(node.keywords) == 2 and \
                self._hides(_keyword(node, "value", others[1:])):
            self._add_mask(node, _keyword(node, "mask", others), True)
        elif name == "softmax":
            self._softmax(node, constant(_keyword(node, "dim", others) or node))
        elif name == "dropout" and (rate := _keyword(node, "p", others)):
            is_on = _keyword(node, "training", others[1:])
            self._drop(node, self._source.text(rate) + (f" if {self._source.text(is_on)} else 0.0" if is_on else ""))
        elif name in ("mul", "div") and len(others) == 1 and not self._has_softmax:
            self._multiply(node, others[0], "*" if name == "mul" else "/")
        elif name not in CASTS:
            raise self._reject(node)

    def _hides(self, value: Any) -> bool:
        matrix = value and triangle(self._source, value)
        return bool(matrix and max(matrix) <= HIDES)

    def _module_kind(self, function: ast.expr) -> str:
        """Returns "Dropout" or "Softmax" if the class assigns only such a module to `function`, and otherwise ""."""
        owner = next((each for each in self._source.ancestors(self._statement) if isinstance(each, ast.ClassDef)), None)
        built = [each.value for each in (ast.walk(owner) if owner else ()) if isinstance(each, ast.Assign) and
                 ast.unparse(each.targets[0]) == ast.unparse(function)]
        if len(built) != 1 or not isinstance(built[0], ast.Call):
            return ""
        is_over_keys = constant(_keyword(built[0], "dim", built[0].args) or built[0]) in (-1, self._dimensions - 1)
        kind = called_name(built[0])
        return kind if kind == "Dropout" or kind == "Softmax" and is_over_keys else ""

    def _gemm(self, node: Any, equation: str) -> tuple[Any, Any, bool] | None:
        """Returns the operands of a batched GEMM, and whether it is an einsum with the given equation."""
        if isinstance(node, ast.BinOp) and isinstance(node.op, ast.MatMult):
            return node.left, node.right, False
        name = called_name(node)
        if name in ("matmul", "bmm") and not node.keywords and len(_operands(node)[1]) == 1:
            return _operands(node)[0], _operands(node)[1][0], False
        if name != "einsum" or len(node.args) != 3 or not isinstance(getattr(node.args[0], "value", None), str):
            return None
        given, wanted = node.args[0].value.replace(" ", ""), equation.format("xy"[:self._dimensions - 2])
        # Two equations are the same if their letters repeat in the same pattern.
        if [given.index(letter) for letter in given] != [wanted.index(letter) for letter in wanted]:
            raise self._reject(node)
        return node.args[1], node.args[2], True

    def _start(self, node: Any, query: Any, key: Any, is_einsum: bool) -> None:
        self._query, self._key = self._source.text(query), self._source.text(key)
        self._read |= variables_in([query, key])
        if is_einsum:
            return
        swaps = SWAPS_LAST_TWO if self._dimensions == 4 else SWAPS_LAST_TWO_OF_THREE
        if isinstance(key, ast.Attribute) and key.attr == "mT":
            self._key = self._source.text(key.value)
        elif isinstance(key, ast.Call) and isinstance(key.func, ast.Attribute) and \
                any(re.search(rf"\.{each}$", ast.unparse(key)) for each in swaps):
            self._key = self._source.text(key.func.value)
        else:  # The keys arrive transposed, and the fused kernels need their last dimension contiguous.
            self._key = f"{self._source.operand(key)}.mT.contiguous()"

    def _has_gemm(self, node: ast.AST) -> bool:
        return any(isinstance(getattr(each, "op", None), ast.MatMult) or
                   called_name(each) in ("matmul", "bmm", "einsum") for each in ast.walk(node))

    def _arithmetic(self, node: Any) -> None:
        is_left = self._uses_scores(node.left) if self._query else self._has_gemm(node.left)
        scores, other = (node.left, node.right) if is_left else (node.right, node.left)
        if self._uses_scores(other) or not is_left and not isinstance(node.op, (ast.Add, ast.Mult)):
            raise self._reject(node)
        self._step(scores)
        if isinstance(node.op, ast.Add):
            self._add_mask(node, other, None)
        elif isinstance(node.op, (ast.Mult, ast.Div)):
            self._multiply(node, other, "*" if isinstance(node.op, ast.Mult) else "/")
        else:
            raise self._reject(node)

    def _multiply(self, node: Any, factor: Any, operator: str) -> None:
        if any(mask.hides_where is None for mask in self._masks):  # SDPA does not scale its bias.
            raise self._reject(node)
        self._read |= variables_in(factor)
        self._scale = self._source.text(factor) if operator == "*" and not self._scale else \
            f"{f'({self._scale})' if self._scale else '1'} {operator} {self._source.operand(factor)}"

    def _add_mask(self, node: Any, mask: Any, hides_where: bool | None) -> None:
        if self._has_softmax or self._uses_scores(mask):
            raise self._reject(node)
        self._masks.append(Mask(mask, hides_where, self._statement))

    def _softmax(self, node: Any, dimension: float | None) -> None:
        if self._has_softmax or dimension not in (-1, self._dimensions - 1):
            raise self._reject(node)
        self._has_softmax = True

    def _drop(self, node: Any, rate: str) -> None:
        if self._dropout or not self._has_softmax:
            raise self._reject(node)
        self._dropout = rate

    def _values_gemm(self, statement: Any) -> tuple[Any, Any]:
        """Returns the GEMM of the probabilities and the values in `statement`, and the values."""
        self._statement = statement
        for node in ast.walk(statement) if not hasattr(statement, "body") else ():
            operands = self._gemm(node, "{0}ab,{0}bc->{0}ac")
            if operands and (self._uses_scores(operands[0]) if self._query else self._has_gemm(operands[0])):
                self._step(operands[0])
                if self._has_softmax and not self._uses_scores(operands[1]):
                    return node, operands[1]
        raise self._reject(statement)

    def _is_causal(self, mask: Mask) -> bool:
        matrix = triangle(self._source, mask.node)
        if matrix is None or mask.hides_where is None:
            return matrix is not None and matrix[0] == 0 and matrix[1] <= HIDES
        return (bool(matrix[0]), bool(matrix[1])) == (not mask.hides_where, mask.hides_where)

    def _mask_text(self, mask: Mask, as_bias: bool) -> str:
        """Returns a mask in the form that SDPA takes: True attends, or a bias in the dtype of the queries."""
        node, source = mask.node, self._source
        like = self._like_scores()
        if mask.hides_where is None:
            return f"{source.operand(node)}.to({like}.dtype).contiguous()"
        if as_bias:
            hidden, seen = 'float("-inf")', "0.0"
            values = f"{hidden}, {seen}" if mask.hides_where else f"{seen}, {hidden}"
            return f"{source.alias_of('torch')}.where({source.text(node)}, {values}).to({like}.dtype)"
        if not mask.hides_where:
            return source.text(node)
        if isinstance(node, ast.Compare) and [type(each) for each in node.ops] == [ast.Eq]:
            return f"{source.operand(node.left)} != {source.text(node.comparators[0])}"
        is_inverted = isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Invert)
        return source.text(node.operand) if is_inverted else f"~{source.operand(node)}"

    def _mask_arguments(self, own: list[Any], last: Any) -> list[str]:
        """Removes the statements `own`, which compute the scores, and returns the arguments for their masks. A mask is
        assigned where the script applied it, so that the conditions around it and its variables stay as they are."""
        source, masks = self._source, self._masks
        is_only = len(masks) == 1 and masks[0].statement in (*own, last)
        is_causal = is_only and self._is_causal(masks[0])
        name = source.unused_name("sdpa_mask", last)

        def assignments(statement: Any) -> list[str]:
            texts = [self._mask_text(mask, len(masks) > 1) for mask in masks
                     if mask.statement is statement and not is_causal]
            return [f"{name} = {text}" + (f" + (0 if {name} is None else {name})" if len(masks) > 1 else "")
                    for text in texts]

        def rewritten(statement: Any) -> list[str]:
            if not isinstance(statement, ast.If):
                is_own = self._uses_scores(statement) or variables_in(statement, ast.Store) & self._scores
                return assignments(statement) if is_own else source.lines_of([statement])
            body, otherwise = ([line for each in block for line in rewritten(each)]
                               for block in (statement.body, statement.orelse))
            return [f"if {source.text(statement.test)}:", *source.indented(body or ["pass"]),
                    *(["else:", *source.indented(otherwise)] if otherwise else [])] if body or otherwise else []

        if masks and not is_only:
            source.insert_before([*own, last][0], [f"{name} = None"])
        for statement in own:
            source.replace_statements([statement], list(map(self._without_scores, rewritten(statement))))
        if assignments(last):
            source.insert_before(last, list(map(self._without_scores, assignments(last))))
        return ["is_causal=True"] if is_causal else [f"attn_mask={name}"] if masks else []


def fuse(source: Source, lines: list[int], dimensions: str) -> None:
    """`lines` are those of the two GEMMs, and `dimensions` is the number of dimensions of the scores."""
    statements = source.statements_between(*map(source.statement_at, lines))
    if not statements:
        raise NoPatch("the two GEMMs of the attention are not in one sequence of statements")
    Attention(source, int(dimensions)).fuse(statements)
