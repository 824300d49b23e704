"""Follows a piece of code into all that it calls, and accepts it only if it changes nothing but its own variables.

The lists here name what is accepted. Any other statement, library member or method ends the search with NoPatch, and so
does a call of an object whose origin the source does not show.
"""
from __future__ import annotations

import ast
import re
from collections.abc import Iterable
from typing import Any

from stepcast_capture.edits.program import Program, enclosing, is_called, is_stored
from stepcast_capture.edits.source import (ancestors, called_name, library_path, name_of, names_in, parent_of,
                                           variables_in)

# The result of these methods and functions of PyTorch may share memory with an operand.
VIEWS = """view view_as reshape flatten unflatten squeeze unsqueeze narrow t transpose permute expand expand_as chunk
    split unbind detach contiguous to cpu cuda float half bfloat16 double long int bool type type_as numpy get items
    values keys pin_memory astype from_numpy as_tensor view_as_complex view_as_real einsum dropout""".split()
COMPUTATIONS = """size dim numel item tolist clone sum mean var std norm min max amax argmax topk sort argsort any all
    abs neg add sub mul div pow square sqrt rsqrt exp log sin cos tanh sigmoid relu softmax log_softmax logsumexp clamp
    round floor cumsum matmul bmm masked_fill masked_select where gather scatter index_select repeat repeat_interleave
    roll flip tril triu eq ne lt le gt ge isnan isinf isfinite isneginf new_zeros new_ones new_full format""".split()
OTHER_FUNCTIONS = """cat stack outer arange tensor zeros ones full eye zeros_like ones_like full_like rand randn randint
    rand_like randn_like finfo linear gelu silu layer_norm rms_norm normalize pad one_hot cross_entropy
    scaled_dot_product_attention""".split()
BUILTINS = """len range slice str int float bool min max abs sum round any all list tuple dict zip enumerate reversed
    isinstance hasattr super print""".split()
# These keep no state, and draw random numbers only from PyTorch's default generator.
FUNCTIONS = re.compile(
    rf"(torch|torch\.nn\.functional|numpy)\.({'|'.join(VIEWS + COMPUTATIONS + OTHER_FUNCTIONS)}|\w+_loss|inf|pi|"
    r"(b?float|u?int)\d+)|(math|einops|os\.path)\.\w+|numpy\.memmap|contextlib\.nullcontext|"
    r"torch\.(Tensor|no_grad|((cuda\.)?amp\.)?autocast)")
MODULES = re.compile(
    r"torch\.nn\.(Module|Identity|Linear|Embedding|Conv\w+|(Layer|RMS|Group)Norm|Dropout\w*|\w+LU6?|Tanh|Sigmoid|"
    r"(Log)?Softmax|\w+Pool\dd|Flatten|MultiheadAttention|Transformer(En|De)coderLayer|\w+Loss)|"
    r"(transformers|peft)\..*")
CONTAINERS = re.compile(r"torch\.(compile|nn\.(Module(List|Dict)|Sequential|parallel\.DistributedDataParallel))")
CALLED_METHODS = re.compile(r"\w*forward|__call__|_\w+_block")  # those that a call of the modules above runs
SYNTAX = (ast.Assign, ast.AugAssign, ast.Expr, ast.If, ast.For, ast.With, ast.Return, ast.Assert, ast.Pass, ast.Name,
          ast.Attribute, ast.Subscript, ast.Slice, ast.Starred, ast.Constant, ast.Call, ast.keyword, ast.BinOp,
          ast.UnaryOp, ast.BoolOp, ast.Compare, ast.IfExp, ast.Tuple, ast.List, ast.Dict, ast.ListComp,
          ast.GeneratorExp, ast.comprehension, ast.JoinedStr, ast.FormattedValue, ast.withitem)
STEP_CALLS = ("zero_grad", "backward", "scale", "no_sync")
DDP_FLAGS = ("require_backward_grad_sync", "require_forward_param_sync")


def is_known_call(program: Program, call: Any) -> bool:
    """Returns whether `call` is one of the listed functions and methods, whose name the program does not reuse."""
    if path := library_path(call.func):
        return bool(FUNCTIONS.fullmatch(path))
    name = called_name(call)
    if isinstance(call.func, ast.Name):
        return name in BUILTINS and not program.definitions(name) and not program.values_of(call.func)
    # A module may be called `norm` or `dropout`, like a method of tensors.
    return name in (*VIEWS, *COMPUTATIONS) and name_of(call.func.value) != "self" and not program.definitions(name)


class PureCode:
    def __init__(self, program: Program, clause: str) -> None:
        """`clause` continues the sentence that quotes the first code that is not accepted."""
        self._program, self._clause = program, clause
        self._callees: set[Any] = set()
        self.nodes: dict[Any, None] = {}  # all code that has been accepted
        self.classes: set[str] = set()  # the classes of the objects that it calls

    def accept(self, nodes: Iterable[Any]) -> None:
        for node in nodes:
            if node not in self.nodes and parent_of(node) and not isinstance(node, ast.Raise):
                self.nodes[node] = None
                self._accept(node)

    def _require(self, holds: Any, node: Any) -> None:
        self._program.forbid([] if holds else [node], self._clause)

    def _accept(self, node: Any) -> None:
        if isinstance(node, ast.Lambda):
            return self.accept([node.body])
        if isinstance(node, ast.FunctionDef):
            for decorator in node.decorator_list:
                self._require(re.fullmatch(r"staticmethod|property|torch\.(compile|no_grad\(\))",
                                           ast.unparse(decorator)), decorator)
            return self.accept(node.body)
        self._require(isinstance(node, SYNTAX), node)
        if path := library_path(node):
            return self._require(FUNCTIONS.fullmatch(path) or MODULES.fullmatch(path), node)
        if isinstance(node, ast.Call):
            self._accept_call(node)
        elif isinstance(node, ast.keyword):
            self._require(node.arg not in ("out", "generator", "inplace", "key"), node)
        elif isinstance(node, ast.withitem) and called_name(node.context_expr) not in STEP_CALLS:
            self._accept_callee(node.context_expr)
        elif isinstance(node, ast.AugAssign):
            self._require(self._may_change(node.target), node)
        elif isinstance(node, (ast.Attribute, ast.Subscript)) and is_stored(node):
            self._require(name_of(node) in DDP_FLAGS or
                          isinstance(node, ast.Subscript) and self._may_change(node.value), parent_of(node))
        elif isinstance(node, ast.Attribute) and not is_called(node):
            self._require(node.attr not in ("grad", "_version") and not self._program.is_lazy(node), node)
            self.accept(each for each in self._program.definitions(node.attr) if each.decorator_list)
        elif isinstance(node, (ast.For, ast.comprehension)):
            self._require(not any(map(self._program.is_lazy, names_in(node.iter))), node.iter)
        self.accept(ast.iter_child_nodes(node))

    def _accept_call(self, call: Any) -> None:
        name, holder = called_name(call), getattr(call.func, "value", None)
        if library_path(call.func):
            # The last argument of an activation, as in relu(x, True), is `inplace`, as is the fourth of dropout().
            has_flag = re.search("[ei]lu|mish|^hard|^threshold", name) or "dropout" in name and len(call.args) == 4
            is_in_place = has_flag and call.args and ast.unparse(call.args[-1]) == "True"
            return self._require(not is_in_place, call)
        if name == "append" or name.endswith("_") and name[:-1] in COMPUTATIONS:
            self._require(self._may_change(holder), call)
        elif is_known_call(self._program, call) or name in STEP_CALLS and name_of(holder) != "self":
            # A call whose result is dropped is there for its effect, as add() of a set is.
            self._require(not isinstance(parent_of(call), ast.Expr) or name in ("print", *STEP_CALLS), call)
            for each in (*self._program.definitions(name), *self._program.values_of(call.func)):
                if isinstance(each, (ast.FunctionDef, ast.Lambda)) or called_name(each)[:1].isupper():
                    self._accept_callee(each)
        else:
            self._accept_callee(call.func)

    def _may_change(self, node: Any) -> bool:
        """Returns whether an object is new, and reaches no module, which would see the change when recomputed."""
        def escapes(use: Any) -> bool:
            statement = enclosing(use, ast.stmt)
            has_alias = isinstance(statement, ast.Assign) and use.id not in variables_in(statement, ast.Store) and \
                called_name(statement.value) != "item" and not self._is_new(statement.value)
            return has_alias or any(isinstance(call, ast.Call) and not is_known_call(self._program, call) and
                                    called_name(call) not in STEP_CALLS and use not in names_in(call.func)
                                    for call in ancestors(use))

        # Outside a model, the uses after the backward pass do not matter.
        uses = self._program.uses_of(node) if isinstance(node, ast.Name) else []
        is_in_loop = any(enclosing(each) is enclosing(node) for each in self._program.mentions("backward"))
        return self._is_new(node) and not any(escapes(use) for use in uses if isinstance(use, ast.Name) and
                                              not is_stored(use) and (use in self.nodes or not is_in_loop))

    def _is_new(self, node: Any, path: tuple[Any, ...] = ()) -> bool:
        """Returns whether the running function has computed the object `node`."""
        if isinstance(node, ast.Name):
            stores = [use for use in self._program.uses_of(node) if is_stored(use) or isinstance(use, ast.arg)]
            own = [enclosing(use, ast.stmt) for use in stores if enclosing(use) is enclosing(node)]
            return node.id in path or bool(own) and all(
                isinstance(each, ast.AugAssign) or isinstance(each, ast.Assign) and len(each.targets) == 1 and
                self._is_new(each.value, (*path, node.id)) for each in own)
        if not isinstance(node, ast.Call):
            return isinstance(node, (ast.Constant, ast.BinOp, ast.Compare)) or \
                isinstance(node, (ast.List, ast.Dict)) and ast.unparse(node) in ("[]", "{}")
        if called_name(node) in VIEWS:
            return self._is_new(getattr(node.func, "value", None), path)
        # A module or a function may return its state or its input, but a loss is a new tensor.
        losses = {each for use in self._program.mentions("backward") for each in variables_in(parent_of(use))}
        return called_name(node) in (*COMPUTATIONS, *OTHER_FUNCTIONS) and is_known_call(self._program, node) or \
            bool(losses & {*path[:1]})

    def _accept_callee(self, node: Any) -> None:
        """Accepts the code that runs if the value of `node`, or one of its elements, is called."""
        if node in self._callees or isinstance(node, ast.Constant):
            return
        self._callees.add(node)
        if isinstance(node, (ast.FunctionDef, ast.Lambda)):
            return self.accept([node])
        if path := library_path(node):
            self.classes.add(name_of(node))
            return self._require(any(each.fullmatch(path) for each in (FUNCTIONS, MODULES, CONTAINERS)), node)
        origins = self._origins(node)
        self._require(origins is not None, node)
        for each in origins or ():
            self._accept_callee(each)

    def _origins(self, node: Any) -> list[Any] | None:
        """Returns the expressions and definitions from which a callable comes, or None if they are unknown."""
        program, name = self._program, name_of(node)
        if isinstance(node, ast.ClassDef):
            self.classes.add(node.name)
            return [*node.bases, *node.decorator_list, *program.values_of(ast.Attribute(node, "forward")),
                    *(each for each in node.body if CALLED_METHODS.fullmatch(
                        getattr(each, "name", "") or name_of(getattr(each, "targets", [None])[0])))]
        if isinstance(node, (ast.Subscript, ast.Starred, ast.keyword)) or name == "module" and hasattr(node, "value"):
            return [node.value]
        if isinstance(node, (ast.Name, ast.Attribute)):
            # A method of a library's object may have the name of one of the user's functions, as train() often has.
            named = [each for each in program.definitions(name) if isinstance(node, ast.Name) or
                     hasattr(node.value, "imported") or enclosing(each, ast.ClassDef) and name not in ("train", "eval")]
            return [*named, *program.values_of(node)] or None
        if isinstance(node, ast.IfExp):
            return [node.body, node.orelse]
        if isinstance(node, (ast.ListComp, ast.GeneratorExp)):
            return [node.elt]
        if isinstance(node, (ast.List, ast.Tuple, ast.Dict)):
            return node.values if isinstance(node, ast.Dict) else node.elts
        return self._origins_of_result(node) if isinstance(node, ast.Call) else None

    def _origins_of_result(self, call: Any) -> list[Any] | None:
        name, path = called_name(call), library_path(call.func)
        if path:
            return [call.func, *(call.args if CONTAINERS.fullmatch(path) else ()),
                    *(each for each in call.keywords if each.arg in ("activation", "module", "modules"))]
        if definitions := self._program.definitions(name):
            returned = [node.value for each in definitions for node in ast.walk(each)
                        if isinstance(node, ast.Return) and node.value and enclosing(node) is each]
            return [*(each for each in definitions if isinstance(each, ast.ClassDef)), *returned] or None
        if name in ("dict", "list", "enumerate", "reversed", "zip"):
            return [*call.args, *call.keywords]
        return [call.func.value] if name in VIEWS and isinstance(call.func, ast.Attribute) else None
