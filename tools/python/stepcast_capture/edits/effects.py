"""What code is known to do. The lists here name what is safe, so a library, a call or a use that they lack counts as a
risk."""
from __future__ import annotations

import ast
import builtins
import re
import sys
from collections.abc import Iterable, Iterator
from typing import Any

from stepcast_capture.edits.program import METADATA, Program, changed_by, enclosing, is_called, is_stored, root_of
from stepcast_capture.edits.source import ancestors, called_name, library_path, name_of, names_in, parent_of

# These keep no state, and draw random numbers only from PyTorch's default generator.
STATELESS = re.compile(
    r"(math|einops|typing|functools|dataclasses|collections|contextlib|logging|warnings|flash_attn|transformers)\b.*|"
    r"numpy\.(?!random)\w+|torch(\.nn(\.functional)?)?|"
    r"torch\.(nn\.functional\.|linalg\.|fft\.|special\.)?(?!batch_norm|instance_norm|set_|.*seed)[a-z_0-9]+|"
    r"torch\.(\w*Tensor|Size|(cuda\.)?amp\.\w+|nn\.(init|attention)\..*|utils\.checkpoint.*|autograd\.Function|"
    r"distributed\.(get|is)_\w+)|"
    r"torch\.nn\.(Module(List|Dict)?|Parameter(List|Dict)?|Buffer|Sequential|Identity|Linear|Embedding|Conv\w+|"
    r"(Layer|RMS|Group)Norm|Dropout\w*|\w+LU6?|Tanh|Sigmoid|Mish|(Log)?Soft\w+|\w+(Pool|Pad)\dd|Flatten|Unflatten|"
    r"Upsample|PixelShuffle|MultiheadAttention|Transformer\w*|LSTM|GRU|\w+Loss)")
# These load data, report or drive the training, and do not change what a model computes.
AROUND_MODEL = re.compile(
    r"(numpy|pandas|scipy|sklearn|matplotlib|PIL|cv2|tqdm|rich|loguru|wandb|mlflow|tensorboardX|yaml|hydra|omegaconf|"
    r"fire|click|tyro|datasets|evaluate|tokenizers|tiktoken|sentencepiece|safetensors|huggingface_hub|accelerate|peft|"
    r"trl|torchvision\.(transforms|datasets|utils)|"
    r"torch\.(\w+$|cuda|backends|distributed|multiprocessing|profiler|_dynamo|_inductor|optim(?!\.swa_utils)|"
    r"utils\.(data|tensorboard)|autograd\.(grad|Variable|profiler|set_detect_anomaly)|"
    r"nn\.(parallel|utils\.(rnn|clip_grad\w*))))\b.*")
# The result of these calls may share memory with an operand, or contain it.
VIEWS = """view view_as reshape flatten unflatten squeeze unsqueeze narrow t transpose permute expand expand_as chunk
    split unbind detach contiguous to cpu cuda float half bfloat16 double long int bool type type_as numpy get items
    values getattr list tuple dict zip enumerate reversed sorted filter iter chain parameters named_parameters
    rearrange""".split()
COMPUTATIONS = """size dim numel item tolist keys clone sum mean var std norm min max amax argmax topk sort argsort any
    all abs neg add sub mul div pow square sqrt rsqrt exp log sin cos tanh sigmoid relu softmax log_softmax logsumexp
    clamp round floor cumsum matmul bmm masked_fill where gather scatter index_select repeat repeat_interleave roll flip
    tril triu eq ne lt le gt ge isnan isfinite new_zeros new_ones new_full new_empty len range slice str isinstance
    hasattr super format join startswith endswith save_for_backward print info debug warning add_scalar set_description
    set_postfix isneginf""".split()
STEP_CALLS = ("zero_grad", "backward", "scale", "no_sync", "autocast", "time", "perf_counter", "synchronize")
DDP_FLAGS = ("require_backward_grad_sync", "require_forward_param_sync")
ARITHMETIC = ("min", "max", "int", "float", "round", "abs", "range", "get_world_size")


def unknown_libraries(nodes: Iterable[Any]) -> Iterator[Any]:
    """Yields the members of installed packages that may keep state in a model, copy it or change it."""
    return (node for node in nodes if (path := library_path(node)) and not STATELESS.fullmatch(path) and
            not AROUND_MODEL.fullmatch(path) and path.partition(".")[0] not in sys.stdlib_module_names)


def calls_variable(program: Program, node: Any) -> bool:
    """Returns whether `node` calls an object that the program holds, such as a module."""
    name = called_name(node)
    return isinstance(node, ast.Call) and not library_path(node.func) and (name in ("", "forward", "module") or any(
        is_stored(use) or isinstance(use, ast.arg) for use in program.uses_of(node.func)) or
        root_of(node) == "self" and any(isinstance(use, ast.keyword) for use in program.mentions(name)))


def _is_new(program: Program, value: Any) -> bool:
    if called_name(value) in VIEWS:
        return _is_new(program, getattr(value.func, "value", None))
    if isinstance(value, (ast.Tuple, ast.List, ast.Dict)):
        return all(_is_new(program, each) for each in (value.values if isinstance(value, ast.Dict) else value.elts))
    return isinstance(value, (ast.Constant, ast.BinOp, ast.UnaryOp, ast.Compare, ast.Call)) and \
        called_name(value) != "next" and not program.definitions(called_name(value))


def _is_private(program: Program, place: Any, may_share: bool) -> bool:
    """Returns whether `place` is in an object that its own function has made, and unless `may_share` keeps to
    itself."""
    if isinstance(place, ast.Subscript):
        return _is_private(program, place.value, may_share)
    if called_name(place) in VIEWS or called_name(place).endswith("_"):
        return _is_private(program, getattr(place.func, "value", None), may_share)
    if not isinstance(place, ast.Name):
        return root_of(place) == "ctx" or _is_new(program, place)
    uses = program.uses_of(place)
    stores = [use for use in uses if is_stored(use) and not isinstance(parent_of(use), ast.AugAssign)]
    readers = (ast.Attribute, ast.Subscript, ast.BinOp, ast.Compare, ast.FormattedValue, ast.Return)
    is_kept = all(is_stored(use) or isinstance(parent_of(use), readers) or
                  called_name(parent_of(use)) in (*COMPUTATIONS, *STEP_CALLS) for use in uses)
    return bool(stores) and (may_share or is_kept) and all(
        enclosing(use) is enclosing(place) and _is_new(program, getattr(enclosing(use, ast.stmt), "value", None))
        for use in stores)


def side_effects(program: Program, nodes: Iterable[Any], in_model: bool) -> Iterator[Any]:
    """Yields the writes and the calls that are not known to leave all other code's objects as they are."""
    for node in nodes:
        changed = node.target if isinstance(node, ast.AugAssign) else changed_by(node)
        name = called_name(node) or name_of(node)
        if not in_model and name in (*STEP_CALLS, *DDP_FLAGS) or isinstance(parent_of(node), ast.Raise):
            continue
        if changed is not None:
            is_safe = _is_private(program, changed, in_model)
        elif path := library_path(node):
            is_safe = bool(STATELESS.fullmatch(path))
        elif isinstance(node, ast.Call):
            is_safe = bool(library_path(node.func) or name in (*VIEWS, *COMPUTATIONS) or
                           name not in ("train", "eval") and program.definitions(name) or calls_variable(program, node))
        else:
            is_safe = not isinstance(node, (ast.Global, ast.Nonlocal)) and \
                not (isinstance(node, ast.keyword) and name == "generator")
        if not is_safe:
            yield node


def may_write(program: Program, node: Any, path: tuple[Any, ...] = ()) -> bool:
    """Returns False if the tensors that the expression `node` gives are only read, under any name that they get."""
    if node in path:
        return False
    parent, path = parent_of(node), (*path, node)
    name = called_name(parent)

    def through(target: Any) -> bool:
        return any(changed_by(each) for each in ast.walk(target)) or any(
            isinstance(parent_of(use), ast.AugAssign) if is_stored(use) else
            not isinstance(use, ast.arg) and may_write(program, use, path)
            for variable in names_in(target, ast.Store) for use in program.uses_of(variable))

    if is_stored(node) or changed_by(parent) is node and not name.startswith("clip_grad_"):
        return True
    if is_called(node):
        return may_write(program, parent, path) if name in VIEWS or len(path) == 1 else name not in COMPUTATIONS
    if isinstance(parent, (ast.For, ast.comprehension)) and node is parent.iter:
        items = getattr(parent.target, "elts", [])
        is_paired = called_name(node) == "zip" and len(items) == len(node.args) and path[-2] in node.args
        return through(items[node.args.index(path[-2])] if is_paired else parent.target)
    if isinstance(parent, ast.Assign):
        return any(map(through, parent.targets))
    if isinstance(parent, ast.Call) and name not in VIEWS:
        return bool(program.definitions(name)) or not (
            library_path(parent.func).startswith("torch.") or name in COMPUTATIONS or name.endswith("_"))
    if isinstance(parent, (ast.BinOp, ast.UnaryOp, ast.Compare, ast.FormattedValue, ast.If, ast.Expr, ast.AugAssign,
                           ast.comprehension)) or name_of(parent) in METADATA and not is_stored(parent):
        return False
    return isinstance(parent, (ast.stmt, ast.Yield, ast.NamedExpr, ast.Lambda)) or may_write(program, parent, path)


def conditions_of(node: Any) -> list[Any]:
    return [each.test for each in ancestors(node) if isinstance(each, (ast.If, ast.While))]


def rank_dependent(program: Program, values: list[Any]) -> Iterator[Any]:
    """Yields what `values` depend on besides constants, settings and counters, which all ranks share."""
    values, seen = list(values), set()
    while values:
        if (node := values.pop()) in seen or called_name(node) == "len":
            continue
        seen.add(node)
        if isinstance(node, ast.Call) and not (called_name(node) in ARITHMETIC or program.definitions(called_name(node))
                                               or library_path(node.func).startswith("math.")):
            yield node
        if not isinstance(node, (ast.Name, ast.Attribute)):
            values += ast.iter_child_nodes(node)
        elif not hasattr(builtins, name_of(node)):
            values += program.definitions(name_of(node))
            for use in program.uses_of(node):
                owner = enclosing(use, (ast.stmt, ast.comprehension))
                if isinstance(use, ast.arg) and isinstance(owner, ast.FunctionDef):
                    values += [each for call in map(parent_of, filter(is_called, program.mentions(owner.name)))
                               for each in program.arguments_for(call, use)]
                elif is_stored(use):
                    value = getattr(owner, "iter", None) or getattr(owner, "value", None) or owner
                    is_index = called_name(value) == "enumerate" and use is names_in(owner, ast.Store)[0]
                    values += [value] * (not is_index) + conditions_of(use)
