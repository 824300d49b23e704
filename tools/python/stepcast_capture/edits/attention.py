"""Replaces hand-written attention by scaled_dot_product_attention (SDPA).

It follows the scores through the statements from the GEMM of the queries and keys to the GEMM with the values. It
accepts only steps that SDPA computes too: scaling, masks, biases, casts, one softmax over the keys, and dropout.
"""
from __future__ import annotations

import ast
import dataclasses
import math
import re
from typing import Any

from stepcast_capture.edits.causal_masks import HIDES, constant, has_only_zeros_and_ones, triangle
from stepcast_capture.edits.effects import VIEWS, PureCode, is_known_call
from stepcast_capture.edits.program import changed_by, enclosing, is_gemm, is_stored, nodes_in, origins_of
from stepcast_capture.edits.source import (ATOMS, NoPatch, Source, ancestors, called_name, library_path, name_of,
                                           names_in, parent_of, variables_in)

CASTS = ("float", "to", "type", "type_as", "contiguous", "half", "bfloat16")
SWAPS_LAST_TWO = (r"transpose\((-[12], -[12]|[23], [23])\)", r"permute\(0, 1, 3, 2\)")
SWAPS_LAST_TWO_OF_THREE = (r"transpose\((-[12], -[12]|[12], [12])\)", r"permute\(0, 2, 1\)")
REPLACES_MODULES = ("setattr", "__setattr__", "add_module", "register_module", "set_submodule", "_modules")
# The sizes of the scores that the queries or the keys have too.
SIZE = r"(?:size\(|shape\[)-([12])[)\]]"


@dataclasses.dataclass(frozen=True)
class Mask:
    node: Any
    hides_where: bool | None  # the value of a Boolean mask that hides a score; None for a bias that is added
    statement: Any  # the statement that applies it
    fill: float  # the value of a hidden score
    is_number: bool  # whether it has zeros and ones in place of Booleans


def _operands(node: Any) -> tuple[Any, list[Any]]:
    """Returns the tensor and the other arguments of both x.f(a) and torch.f(x, a)."""
    function = node.func
    is_method = isinstance(function, ast.Attribute) and \
        not re.fullmatch(r"torch|th|F|(torch\.)?nn\.functional|functional", ast.unparse(function.value))
    arguments = [function.value, *node.args] if is_method else list(node.args)
    return (arguments[0], arguments[1:]) if arguments else (None, [])


def _keyword(call: ast.Call, name: str, otherwise: list[Any]) -> Any:
    return next((each.value for each in call.keywords if each.arg == name), otherwise[0] if otherwise else None)


def _atom(code: str) -> str:
    return code if isinstance(ast.parse(code, mode="eval").body, ATOMS) else f"({code})"


class Attention:
    def __init__(self, source: Source, dimensions: int) -> None:
        self._source, self._dimensions = source, dimensions
        self._scores: set[str] = set()  # the variables that hold the scores or the probabilities
        self._latest = ""  # the one among them that was assigned last
        self._statement: Any = None
        self._is_conditional = self._has_softmax = False
        self._query = self._key = self._scale = self._dropout = ""
        self._factor = ""  # a variable by which the result of SDPA is multiplied
        # The variables that the call of SDPA reads in place of earlier statements, with the first such line.
        self._read: dict[str, int] = {}
        self._steps: list[Any] = []  # the statements that compute the scores
        self._masks: list[Mask] = []

    def fuse(self, statements: list[Any]) -> None:
        *earlier, last = statements
        own = [each for each in earlier if self._follow(each)]
        gemm, value = self._values_gemm(last)
        kept = [each for each in earlier if each not in own]
        self._require_same_operands(earlier)
        source, mark = self._source, self._source.compare_with(
            "\n".join([*map(ast.unparse, earlier), f"result = {ast.unparse(gemm)}"]),
            triangles=self._triangles(statements))
        source.insert_before(statements[0], [mark])
        query, masks = self._mask_arguments(own, last)
        arguments = [query, self._key, source.text(value)]
        if self._dimensions == 3:  # The fused kernels take only four dimensions.
            arguments = [f"{_atom(each)}[None]" for each in arguments]
        arguments += masks + [f"dropout_p={self._dropout}"] * bool(self._dropout) + [f"scale={self._scale or '1.0'}"]
        indent = f"\n{source.indent_of(last)}{source.indent_unit()}"
        listed = indent + f",{indent}".join([", ".join(arguments[:3]), *arguments[3:]])
        call = f"{source.alias_of('torch.nn.functional')}.scaled_dot_product_attention({listed})"
        call = self._without_scores(call) + "[0]" * (self._dimensions == 3)
        call = f"{call}.mul({self._factor})" if self._factor else call
        if not self._is_transposed_next(gemm):  # SDPA's result has other strides, and its backward pass reads it.
            call += f".clone(memory_format={source.alias_of('torch')}.contiguous_format)"
        source.pieces[-1]["new"] = f"result = {call}"
        source.insert_before(last, [mark])
        source.replace(gemm, call)
        for name in names_in([*kept, last]):
            if name.id in self._scores and (read := self._metadata(name)) and gemm not in ancestors(name):
                source.replace(read, self._without_scores(ast.unparse(read)))
        self._drop_scores(statements, gemm)

    def _is_transposed_next(self, gemm: Any) -> bool:
        result = variables_in(getattr(parent_of(gemm), "targets", []), ast.Store)
        uses = [use for use in names_in(self._source.scope_of(gemm)) if use.id in result and use.lineno > gemm.lineno]
        user = parent_of(min(uses, key=lambda use: use.lineno, default=gemm))
        return (name_of(user) or called_name(user)) in ("transpose", "permute", "rearrange")

    def _require_same_operands(self, statements: list[Any]) -> None:
        """SDPA reads its operands later than the script did, so the statements that stay may only assign other
        variables."""
        for node in nodes_in(statements):
            if (node if isinstance(node, ast.stmt) else enclosing(node, ast.stmt)) in self._steps:
                continue
            if isinstance(node, ast.stmt) and not isinstance(node, (ast.Assign, ast.If, ast.Assert, ast.Raise)) or \
                    changed_by(node) or isinstance(node, ast.Name) and is_stored(node) and \
                    node.lineno > self._read.get(node.id, math.inf):
                raise NoPatch("an operand of the attention is changed between its two GEMMs, or may be")
        PureCode(self._source.program, "may change an operand of the attention between its two GEMMs").accept(
            node for node in nodes_in(statements) if isinstance(node, ast.Call) and
            enclosing(node, ast.stmt) not in self._steps)
        if self._scores & self._read.keys() - {name.id for name in names_in(statements) if self._metadata(name)}:
            raise NoPatch("the scores replace an operand of the attention")

    def _triangles(self, statements: list[Any]) -> dict[str, list[str]]:
        """Returns the masks that exist before `statements` and that the source shows to be triangular."""
        assigned = variables_in(statements, ast.Store)
        return {ast.unparse(node): [str(float(each)) for each in matrix] for node in nodes_in(statements)
                if isinstance(node, (ast.Name, ast.Attribute)) and not variables_in(node) & assigned and
                (matrix := triangle(self._source.program, node)) and matrix[0] != matrix[1]}

    def _drop_scores(self, statements: list[Any], gemm: Any) -> None:
        """Later code may only return the scores, to callers that ignore them."""
        source, program, last = self._source, self._source.program, statements[-1]
        function, block = source.scope_of(last), source.block_of(last)
        inside, returned = set(nodes_in([*statements[:-1], gemm])), set()
        for name in names_in(function):
            if name.id not in self._scores or name in inside or last in ancestors(name) and self._metadata(name) or \
                    name.lineno < statements[0].lineno and not enclosing(last, (ast.For, ast.While)) and \
                    enclosing(name, (ast.FunctionDef, ast.Lambda)) is function:
                continue
            if any(isinstance(each, ast.Assign) and name.id in variables_in(each.targets, ast.Store) and
                   (each.end_lineno or 0) < name.lineno for each in block[block.index(last):]):
                continue
            items = parent_of(name)
            if not isinstance(items, ast.Tuple) or not isinstance(parent_of(items), ast.Return):
                program.forbid([enclosing(name, ast.stmt)], "uses the attention weights, which SDPA does not compute")
            calls = list(program.calls_of(function))
            program.forbid([*(call for call in calls if not program.ignores_result(call, items.elts.index(name))),
                            *program.mentions("register_forward_hook")] if calls else [parent_of(items)],
                           "may use the attention weights, which SDPA does not compute")
            returned.add(name.id)
        if returned:
            source.insert_before(last, [f"{' = '.join(sorted(returned))} = None  # SDPA does not compute it."])

    def _reads_later(self, *nodes: Any) -> None:
        """Notes expressions that the patch evaluates later than the script did, and maybe more often."""
        program = self._source.program
        for node in nodes_in(nodes):
            if isinstance(node, ast.Call) and (not is_known_call(program, node) or
                                               re.match("rand|dropout", called_name(node))) or \
                    isinstance(node, ast.Attribute) and program.definitions(node.attr):
                raise self._reject(node)
        for name in names_in(list(nodes)):
            self._read.setdefault(name.id, name.lineno)

    def _uses_scores(self, node: ast.AST) -> bool:
        return any(name.id in self._scores and not self._metadata(name) for name in names_in(node))

    def _metadata(self, name: ast.Name) -> Any:
        """Returns the expression around `name` if that reads only its device, its dtype or one of its last two sizes,
        for which the queries and the keys can stand in."""
        return next((each for each in list(ancestors(name))[:2] if isinstance(each, ast.expr) and
                     re.fullmatch(rf"{name.id}\.(device|dtype|{SIZE})", ast.unparse(each))), None)

    def _without_scores(self, line: str) -> str:
        sizes = {"2": f"{_atom(self._query)}.size(-2)",
                 "1": f"{_atom(self._key)}.size(-2)".replace(".mT.contiguous().size(-2)", ".size(-1)")}
        for name in self._scores:
            line = re.sub(rf"(?<![\w.]){name}\.{SIZE}", lambda found: sizes[found[1]], line)
        return re.sub(rf"(?<![\w.])({'|'.join(self._scores)})(?=\.(device|dtype)\b)", lambda _: _atom(self._query),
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
        self._steps.append(statement)
        if updates:
            self._step(ast.BinOp(ast.Name(statement.target.id, ast.Load()), statement.op, statement.value))
        elif isinstance(statement, ast.Expr) and called_name(statement.value).endswith("_"):
            if not all(called_name(each).endswith("_") for each in ast.walk(statement)
                       if isinstance(each, ast.Call) and self._uses_scores(each)):
                raise self._reject(statement)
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
        """Follows an `if` that applies a mask, a scale or dropout. Its other statements stay."""
        outer, dropout, scale, has_softmax = self._is_conditional, self._dropout, self._scale, self._has_softmax
        self._is_conditional = True
        own = [each for each in (*branch.body, *branch.orelse) if self._follow(each)]
        self._is_conditional = outer
        if has_softmax != self._has_softmax:
            raise self._reject(branch)
        if (scale, dropout) != (self._scale, self._dropout):
            if len(own) > 1 or branch.orelse or len(branch.body) > 1 or \
                    any(isinstance(each, ast.Call) for each in ast.walk(branch.test)):
                raise self._reject(branch)
            self._reads_later(branch.test)
        if scale != self._scale:
            self._scale = f"{_atom(self._scale)} if {self._source.operand(branch.test)} else {scale or '1.0'}"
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
        if not isinstance(node, ast.Call) or any(each.arg is None for each in node.keywords):
            raise self._reject(node)
        name = called_name(node).rstrip("_")
        tensor, others = _operands(node)
        if not library_path(node.func) and self._source.program.definitions(called_name(node)):
            raise self._reject(node)
        if name == "where" and len(others) == 2 and (constant(others[1]) or 0) <= HIDES:
            self._step(others[0])
            return self._add_mask(node, tensor, False, constant(others[1]) or 0)
        # A module of the model, such as self.attn_dropout, takes the scores as its only argument.
        if len(node.args) == 1 and not node.keywords and (kind := self._module_kind(node.func)):
            self._step(node.args[0])
            module = self._source.text(node.func)
            return self._softmax(node, -1) if kind == "Softmax" else \
                self._drop(node, f"{module}.p if {module}.training else 0.0")
        self._step(tensor or node.func)
        if name == "masked_fill" and len(others) + len(node.keywords) == 2 and \
                (fill := self._number(_keyword(node, "value", others[1:]))) <= HIDES:
            self._add_mask(node, _keyword(node, "mask", others), True, fill)
        elif name == "softmax":
            self._softmax(node, constant(_keyword(node, "dim", others) or node))
        elif name == "dropout" and (rate := _keyword(node, "p", others)):
            is_on = _keyword(node, "train", []) or _keyword(node, "training", others[1:])
            self._reads_later(rate, is_on or rate)
            self._drop(node, f"{self._source.operand(rate)} if {self._source.operand(is_on)} else 0.0" if is_on else
                       self._source.text(rate))
        elif name in ("mul", "div") and len(others) == 1 and not node.keywords and not self._has_softmax:
            self._multiply(node, others[0], "*" if name == "mul" else "/")
        elif name not in CASTS or self._is_conditional and (others or node.keywords) or \
                self._quantizes([*others, *(keyword.value for keyword in node.keywords)]):
            raise self._reject(node)

    def _quantizes(self, arguments: list[Any]) -> bool:
        """Returns whether the arguments of a cast name an FP8 or integer dtype, directly or through a variable."""
        values = [value for each in arguments if name_of(each) not in ("", "dtype")
                  for value in self._source.program.values_of(each)]
        return any(isinstance(each, ast.Attribute) and re.fullmatch(r"float[48]_\w+|u?int\d*|long|bool", each.attr)
                   for each in arguments + values)

    def _number(self, value: Any) -> float:
        """Returns the value of a constant, or 0 if the source does not show it."""
        return max(triangle(self._source.program, value) or [0])

    def _module_kind(self, function: Any) -> str:
        """Returns "Dropout" or "Softmax" if `function` can only be such a module of PyTorch, and otherwise ""."""
        program = self._source.program
        built = program.only_value(function) if isinstance(function, ast.Attribute) else function
        if not (kind := called_name(built)) or program.definitions(kind) or \
                built is not function and (any(program.reflection(REPLACES_MODULES)) or any(
                    re.fullmatch(r"register_\w*ward\w*_hook", name_of(node)) or
                    name_of(node) in ("forward", "__class__") and is_stored(node) for node in program.nodes)):
            return ""
        is_over_keys = constant(_keyword(built, "dim", built.args) or built) in (-1, self._dimensions - 1)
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
        self._reads_later(query, key)
        self._source.program.forbid((each for each in origins_of(node) if name_of(each) == "float" and
                                     name_of(getattr(each, "value", None)) in variables_in(node)),
                                    "may give the scores another dtype than the values, which SDPA rejects")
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

    def _has_scores(self, node: ast.AST) -> bool:
        return self._uses_scores(node) if self._query else any(map(is_gemm, ast.walk(node)))

    def _arithmetic(self, node: Any) -> None:
        is_left = self._has_scores(node.left)
        scores, other = (node.left, node.right) if is_left else (node.right, node.left)
        if self._uses_scores(other) or not is_left and not isinstance(node.op, (ast.Add, ast.Mult)):
            raise self._reject(node)
        if isinstance(node.op, ast.Sub):
            return self._multiplied_mask(node)
        self._step(scores)
        if isinstance(node.op, ast.Add):
            # If a large finite value is added to all scores of a query, the fused kernels compute other gradients.
            matrix = triangle(self._source.program, other)
            if not (self._is_learned(other) or matrix and matrix[0] == 0):
                self._source.program.forbid([other], "may hide all scores of a query, which SDPA treats differently")
            self._add_mask(node, other, None, matrix[1] if matrix else -math.inf)
        elif isinstance(node.op, (ast.Mult, ast.Div)):
            self._multiply(node, other, "*" if isinstance(node.op, ast.Mult) else "/")
        else:
            raise self._reject(node)

    def _multiplied_mask(self, node: Any) -> None:
        """Follows `scores * mask - 1e10 * (1 - mask)`, as the original GPT-2 has it."""
        if all(isinstance(getattr(each, "op", None), ast.Mult) for each in (node.left, node.right)):
            mask = node.left.right
            for large, inverse in ((node.right.left, node.right.right), (node.right.right, node.right.left)):
                if ast.unparse(inverse) in (f"{one} - {ast.unparse(mask)}" for one in (1, 1.0)) and \
                        -self._number(large) <= HIDES and has_only_zeros_and_ones(self._source.program, mask):
                    self._step(node.left.left)
                    return self._add_mask(node, mask, False, -self._number(large), is_number=True)
        raise self._reject(node)

    def _is_fixed_number(self, node: Any, depth: int = 0) -> bool:
        """Returns whether `node` is computed only from constants, sizes and the arguments of a constructor."""
        if isinstance(node, ast.Constant) or called_name(node) == "size" or name_of(node) == "shape":
            return True
        if isinstance(node, (ast.Name, ast.Attribute)):
            values = self._source.program.values_of(node)
            if getattr(enclosing(node), "name", "") == "__init__" and not ast.unparse(node).startswith("self."):
                return not any(library_path(each).startswith("torch.") for each in nodes_in(values))
            return len(values) == 1 and depth < 8 and self._is_fixed_number(values[0], depth + 1)
        if isinstance(node, ast.Call):
            return called_name(node) in ("sqrt", "float", "int") and bool(node.args) and \
                self._is_fixed_number(node.args[0], depth)
        return isinstance(node, (ast.BinOp, ast.UnaryOp, ast.BoolOp, ast.Subscript)) and all(
            self._is_fixed_number(each, depth) for each in ast.iter_child_nodes(node) if isinstance(each, ast.expr))

    def _is_learned(self, node: Any) -> bool:
        """Returns whether a bias only selects and arranges the entries of a weight."""
        if isinstance(node, ast.Subscript) or called_name(node) in VIEWS:
            return self._is_learned(getattr(getattr(node, "func", node), "value", None))
        value = self._source.program.only_value(node) if isinstance(node, (ast.Name, ast.Attribute)) else None
        if value is not None and called_name(value) == "Parameter":
            return not value.keywords and list(map(called_name, value.args)) in (["zeros"], ["randn"], ["empty"])
        return value is not None and self._is_learned(value)

    def _multiply(self, node: Any, factor: Any, operator: str) -> None:
        # SDPA scales neither a bias nor a fill.
        if any(mask.hides_where is None or mask.fill > -math.inf for mask in self._masks) or self._uses_scores(factor):
            raise self._reject(node)
        if not self._is_fixed_number(factor):
            self._source.program.forbid([factor], "is not known to be a fixed number, which SDPA's scale must be")
        self._reads_later(factor)
        self._scale = self._source.text(factor) if operator == "*" and not self._scale else \
            f"{f'({self._scale})' if self._scale else '1'} {operator} {self._source.operand(factor)}"

    def _add_mask(self, node: Any, mask: Any, hides_where: bool | None, fill: float, is_number: bool = False) -> None:
        if self._has_softmax or self._uses_scores(mask):
            raise self._reject(node)
        if any(each.fill != fill or fill > -math.inf and None in (hides_where, each.hides_where)
               for each in self._masks):
            raise NoPatch("its masks hide scores by different values, which matters if all keys of a query are hidden")
        self._masks.append(Mask(mask, hides_where, self._statement, fill, is_number))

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
            if operands and self._has_scores(operands[0]):
                self._step(operands[0])
                if self._has_softmax and not self._uses_scores(operands[1]):
                    return node, operands[1]
        raise self._reject(statement)

    def _is_causal(self, mask: Mask) -> bool:
        matrix = triangle(self._source.program, mask.node)
        if matrix is None or mask.hides_where is None:
            return matrix is not None and matrix[0] == 0 and matrix[1] <= HIDES
        return (bool(matrix[0]), bool(matrix[1])) == (not mask.hides_where, mask.hides_where)

    def _mask_text(self, mask: Mask, as_bias: bool) -> str:
        """Returns a mask in the form that SDPA takes: True attends, or a bias in the dtype of the queries."""
        node, source = mask.node, self._source
        like = _atom(self._query)
        if mask.hides_where is None:
            return f"{source.operand(node)}.to({like}.dtype).contiguous()"
        if as_bias:
            hidden, seen = 'float("-inf")', "0.0"
            values = f"{hidden}, {seen}" if mask.hides_where else f"{seen}, {hidden}"
            return f"{source.alias_of('torch')}.where({source.text(node)}, {values}).to({like}.dtype)"
        if not mask.hides_where:
            return f"{source.operand(node)}.bool()" if mask.is_number else source.text(node)
        if isinstance(node, ast.Compare) and [type(each) for each in node.ops] == [ast.Eq]:
            return f"{source.operand(node.left)} != {source.text(node.comparators[0])}"
        is_inverted = isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Invert)
        return source.text(node.operand) if is_inverted else f"~{source.operand(node)}"

    def _mask_arguments(self, own: list[Any], last: Any) -> tuple[str, list[str]]:
        """Removes the statements `own`, which compute the scores, and returns the queries and the arguments for the
        masks. A mask is assigned where the script applied it, so that its conditions and its variables stay."""
        source, masks = self._source, self._masks
        is_only = len(masks) == 1 and masks[0].statement in (*own, last)
        is_causal = is_only and self._is_causal(masks[0])
        name = source.unused_name("sdpa_mask", last)
        as_bias = any(mask.hides_where is None for mask in masks)

        def assignments(statement: Any) -> list[str]:
            texts = [self._mask_text(mask, as_bias) for mask in masks if mask.statement is statement and not is_causal]
            if statement not in (*own, last):  # The check may not reach this branch, and SDPA rejects a 1-D mask.
                texts = [f"{source.alias_of('torch')}.atleast_2d({text})" for text in texts]
            earlier = f"{'+ (0' if as_bias else '& (True'} if {name} is None else {name})"
            return [f"{name} = {_atom(text)} {earlier}" if len(masks) > 1 else f"{name} = {text}" for text in texts]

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
        if is_causal or not masks:
            # A mask that is cut to one query is broadcast over all keys, as in decoding with a KV cache.
            return self._query, [f"is_causal=True if {_atom(self._query)}.size(-2) > 1 else False"] * is_causal
        if as_bias or masks[0].fill == -math.inf:
            # The script gets NaN for a query without keys, and may skip that batch, whereas SDPA would return zeros.
            self._factor = source.unused_name("nan_if_all_masked", last)
            hidden = f"{name}.isneginf()" if as_bias else f"(~{name})"
            source.insert_before(last, [
                f"{self._factor} = {'' if is_only else f'1 if {name} is None else '}{source.alias_of('torch')}.where(",
                f'{source.indent_unit()}{hidden}.all(-1, keepdim=True), float("nan"), 1.0)'
                f".to({_atom(self._query)}.dtype)"])
            return self._query, [f"attn_mask={name}"]
        # With a finite fill, the script averages all values for such a query, whereas SDPA would return zeros.
        query, empty = source.unused_name("sdpa_query", last), source.unused_name("all_masked", last)
        lines = [f"{empty} = ~{name}.any(-1, keepdim=True)  # These queries weigh all keys equally.",
                 f"{query}, {name} = {query}.masked_fill({empty}, 0), {name} | {empty}"]
        source.insert_before(last, [f"{query} = {self._query}",
                                    *(lines if is_only else [f"if {name} is not None:", *source.indented(lines)])])
        return query, [f"attn_mask={name}"]


def fuse(source: Source, lines: list[int], dimensions: str) -> None:
    """`lines` are those of the two GEMMs, and `dimensions` is the number of dimensions of the scores."""
    statements = source.statements_between(*map(source.statement_at, lines))
    if not statements:
        raise NoPatch("the two GEMMs of the attention are not in one sequence of statements")
    Attention(source, int(dimensions)).fuse(statements)
