"""What the rest of the program must be like for the edit of each rule to keep its training, and the switches with which
a script makes such an edit itself."""
from __future__ import annotations

import ast
import re
from collections.abc import Callable, Iterator
from typing import Any

from stepcast_capture.edits.causal_masks import require_no_finite_mask
from stepcast_capture.edits.effects import (calls_variable, conditions_of, may_write, rank_dependent, side_effects,
                                            unknown_libraries)
from stepcast_capture.edits.program import (Program, changed_by, enclosing, is_called, is_gemm, is_stored, nodes_in,
                                            origins_of, outer_variables, root_of, words_in)
from stepcast_capture.edits.source import NoPatch, ancestors, called_name, library_path, name_of, parent_of

ELEMENTWISE_OPTIMIZERS = ("Adam", "AdamW", "SGD", "RMSprop", "Adagrad")
TRAINER = "TrainingArguments *"  # the first argument of a change that the Trainer carries out
# The calls whose result autocast leaves in fp32.
KEEP_FP32 = """arange linspace tensor float outer exp log pow cat stack view reshape unsqueeze expand repeat
    repeat_interleave transpose to size len""".split()
# The names by which a script turns on the feature of a rule.
FEATURES = {"compile": ("compile",), "autocast": ("autocast",), "sdpa": ("scaled_dot_product_attention",),
            "tf32": ("allow_tf32", "set_float32_matmul_precision"), "channels_last": ("channels_last",),
            "checkpointing": ("gradient_checkpointing_enable", "use_reentrant"), "fused_optimizer": ("fused",),
            "shard_optimizer": ("ZeroRedundancyOptimizer",)}
SWITCH = re.compile(r"compil|(^|_)amp|autocast|16|mixed|flash|sdpa|tf32|channels|checkpoint|fused|zero|shard", re.I)


def _unfreezing(program: Program) -> list[Any]:
    return [each for each in program.mentions("requires_grad", "requires_grad_")
            if (is_stored(each) or is_called(each)) and "False" not in ast.unparse(parent_of(each))]


def _autocast(program: Program, statement: Any, arguments: list[str]) -> None:
    program.forbid((each for node in program.forward_code() if called_name(node) in ("sin", "cos", "polar") and
                    root_of(node) not in ("math", "np") and "autocast" not in words_in(enclosing(node) or node)
                    for each in origins_of(node)[1:]
                    if is_gemm(each) or isinstance(each, ast.Attribute) and each.attr == "dtype" or
                    isinstance(each, ast.Call) and called_name(each) not in KEEP_FP32 or
                    called_name(each) == "to" and not re.search("device|cuda|float32", ast.unparse(each))),
                   "may compute angles, as for rotary embeddings, for which 16 bits are too few")


def _since_forward(program: Program, node: Any, later: list[Any], callers: tuple[Any, ...] = ()) -> Iterator[Any]:
    """Yields the statements from the first call of a module in a microbatch to `node`, which leads to `later`."""
    code = [enclosing(node, ast.stmt), *later]
    for inner in (each for each in ancestors(node) if isinstance(each, ast.stmt)):
        outer = parent_of(inner)
        block = next(value for _, value in ast.iter_fields(outer) if isinstance(value, list) and inner in value)
        code = block[:block.index(inner)] + code
        first = next((index for index, each in enumerate(code)
                      if any(calls_variable(program, call) for call in program.reached_from([each]))), len(code))
        yield from code[first:]
        if isinstance(outer, ast.FunctionDef):
            for use in (each for each in program.mentions(outer.name) if is_called(each) and each not in callers):
                yield from _since_forward(program, use, code, (*callers, use))
        if isinstance(outer, ast.FunctionDef) or isinstance(outer, (ast.For, ast.While)) and code[first:]:
            return


def _checkpointing(program: Program, statement: Any, arguments: list[str]) -> None:
    forward = program.forward_code()
    program.forbid([*unknown_libraries(program.nodes), *side_effects(program, forward, in_model=True)],
                   "may change state or draw random numbers, so a recomputed block could differ")
    outer = outer_variables(forward)
    between = program.reached_from((each for backward in program.mentions("backward")
                                    for each in _since_forward(program, backward, [])), set(forward).__contains__)
    program.forbid([*side_effects(program, between, in_model=False),
                    *(node for node in between if root_of(node if is_stored(node) else changed_by(node)) in outer)],
                   "may change a block between its forward pass and its recomputation")


def _compile(program: Program, statement: Any, arguments: list[str]) -> None:
    scope = enclosing(statement, (ast.FunctionDef, ast.Module))
    # The Trainer runs callbacks and overridden methods that the script never names.
    later = program.nodes if arguments[0] == TRAINER else \
        program.reached_from(node for node in ast.walk(scope) if getattr(node, "lineno", 0) >= statement.lineno)
    program.forbid((node for node in later if re.fullmatch(r"register_\w*ward_(pre_)?hook", name_of(node))),
                   "may add a hook after the compilation, which compiled code ignores")
    model = set(re.findall(r"\w+", arguments[0])) - {"torch", "compile", "self"}
    program.forbid((parent_of(node) for node in unknown_libraries(later) if is_called(node) and
                    (".forward = " in arguments[0] or model & words_in(parent_of(node)) - words_in(node))),
                   "may copy the model or add a hook after the compilation")
    if ".forward = " in arguments[0]:
        program.forbid((node for node in later if name_of(node) in ("copy", "deepcopy") and
                        getattr(parent_of(node), "args", None) and
                        "state_dict" not in ast.unparse(parent_of(node))),
                       "may copy the model, and the copy's compiled forward() would run the original")


def _models_of(program: Program, node: Any, depth: int = 0) -> set[str]:
    """Returns the modules whose parameters an optimizer's argument lists, with "" for anything else."""
    if called_name(node) in ("parameters", "named_parameters") and isinstance(node.func, ast.Attribute):
        return {ast.unparse(node.func.value).removesuffix(".module")}
    parts = []
    if isinstance(node, ast.Name) and not any(isinstance(parent_of(use), ast.Attribute)
                                              for use in program.uses_of(node)):
        parts = [program.only_value(node)]
    elif isinstance(node, (ast.ListComp, ast.GeneratorExp)) and isinstance(node.elt, ast.Name):
        parts = [each.iter for each in node.generators]
    elif isinstance(node, ast.Dict):
        parts = [value for key, value in zip(node.keys, node.values) if getattr(key, "value", "") == "params"]
    elif isinstance(node, ast.List) or called_name(node) in ("list", "filter"):
        parts = getattr(node, "elts", getattr(node, "args", [])[-1:])
    return {model for part in parts if depth < 8 for model in _models_of(program, part, depth + 1)} or {""}


def _shard_optimizer(program: Program, statement: Any, arguments: list[str]) -> None:
    call: Any = statement.value if isinstance(statement, ast.Assign) else None
    if called_name(call) not in ELEMENTWISE_OPTIMIZERS or program.definitions(called_name(call)) or not call.args or \
            not name_of(statement.targets[0]):
        raise NoPatch("its line does not assign one of PyTorch's elementwise optimizers to a variable")
    wrappers = [parent_of(each) for each in program.mentions("DistributedDataParallel") if is_called(each)]
    wrapped = {ast.unparse(each) for wrapper in wrappers
               for each in (*wrapper.args[:1], *getattr(parent_of(wrapper), "targets", ()))}
    if not _models_of(program, call.args[0]) <= wrapped or program.mentions("process_group"):
        raise NoPatch("the source does not show that DDP keeps all of the optimizer's weights equal on all ranks")
    uses = program.uses_of(statement.targets[0])
    for use in uses:  # The list grows by the parameters that receive the optimizer.
        parent = parent_of(use)
        functions = program.definitions(called_name(parent))
        if len(functions) == 1 and isinstance(functions[0], ast.FunctionDef) and use in parent.args:
            names = [each.arg for each in functions[0].args.args if each.arg != "self"][parent.args.index(use):]
            if names:
                uses += [each for each in ast.walk(functions[0]) if name_of(each) == names[0] and each not in uses]
                continue
        if not (is_stored(use) or name_of(parent) in ("step", "zero_grad", "param_groups") or
                not functions and re.search(r"LR$|schedule|^step$|^unscale_$", called_name(parent))):
            program.forbid([parent], "may need the optimizer's state, of which each rank would have only a shard")
    # The results of constructors do not matter, since DDP broadcasts them.
    running = program.reached_from([*(node for node in program.nodes if isinstance(node, ast.Module)),
                                    *program.definitions("forward")], lambda node: isinstance(node, ast.ClassDef))
    weights = {"parameters", "named_parameters", "state_dict", "weight", "bias", "grad",
               *(name_of(target) for each in program.mentions("Parameter")
                 for target in getattr(enclosing(each, ast.stmt), "targets", ()))}
    writes = [enclosing(node, ast.stmt) for node in running if isinstance(node, ast.Attribute) and node.attr in weights
              and may_write(program, node)]
    settings = [each for use in uses if name_of(parent_of(use)) == "step" for each in conditions_of(use)]
    for node in nodes_in(enclosing(each, ast.stmt) for each in program.mentions("param_groups")):
        if changed_by(node):
            settings += [getattr(parent_of(node), "value", node), *conditions_of(node)]
    program.forbid([*_unfreezing(program), *writes, *unknown_libraries(running), *rank_dependent(program, settings)],
                   "may give the ranks different updates, which sharding would mix")


def _fsdp_wrap(program: Program, statement: Any, arguments: list[str]) -> None:
    """A sharded block has its weights only during its own call, which every rank must make."""
    def only_calls(use: Any) -> bool:
        loop = parent_of(parent_of(use)) if called_name(parent_of(use)) == "enumerate" else parent_of(use)
        if isinstance(loop, ast.For):
            block = name_of(getattr(loop.target, "elts", [loop.target])[-1])
            return not any(isinstance(node, (ast.If, ast.IfExp, ast.Try)) or name_of(node) == block and
                           not is_called(node) for node in nodes_in(loop.body)) and not enclosing(loop, ast.If)
        return is_called(use) and not enclosing(use, (ast.If, ast.IfExp))

    def is_built_here(value: Any) -> bool:
        if called_name(value) in ("ModuleList", "ModuleDict", "Sequential", "append"):
            return all(map(is_built_here, value.args))
        if isinstance(value, (ast.Starred, ast.DictComp, ast.Assign, ast.AnnAssign, ast.Expr)):
            return is_built_here(value.value)
        return all(isinstance(each, ast.Call) for each in getattr(value, "elts", [getattr(value, "elt", value)]))

    is_flat = arguments[0] != "fully_shard"
    paths = re.findall(r"\$0([^}]*)", arguments[2]) if is_flat else arguments[1:]
    lists = [name for path in paths for name in re.findall(r"\.(\w+)", path.removesuffix(".values()"))[-1:]]
    program.forbid((parent_of(use) for use in program.mentions(*lists) if isinstance(use, ast.Attribute) and
                    root_of(use) not in ("args", "config") and not is_stored(use) and not only_calls(use) and
                    name_of(parent_of(use)) != "append" and called_name(parent_of(use)) != "len"),
                   "does more with the blocks than call each of them")
    builders = [enclosing(use, ast.stmt) for use in program.mentions(*lists) if isinstance(use, ast.Attribute) and
                (is_stored(use) or name_of(parent_of(use)) == "append")]
    program.forbid((each for each in builders if not is_built_here(each)), "may list a block that has another name too")
    program.forbid((node for node in program.forward_code()
                    if re.fullmatch(r"(named_)?(parameters|modules|children)|get_(parameter|submodule)|state_dict",
                                    called_name(node))),
                   "reads weights outside the call of their block")
    if is_flat:
        program.forbid([*program.mentions("param_init_fn", "grad"),
                        *(each for each in program.mentions("clip_grad_norm_") if "parameters" in
                          ast.unparse(parent_of(each)))], "depends on how FSDP groups the weights")


def _fused_optimizer(program: Program, statement: Any, arguments: list[str]) -> None:
    def selects_layers(node: Any) -> bool:
        if isinstance(node, (ast.If, ast.IfExp, ast.While)):
            return not re.fullmatch(r"self\.\w+ is (not )?None", ast.unparse(node.test))
        return isinstance(node, ast.Subscript) and root_of(node) == "self" and bool(words_in(node.slice))

    program.forbid((parent_of(use) for use in program.mentions("data") if isinstance(use, ast.Attribute) and
                    is_stored(use) and isinstance(parent_of(use), ast.Assign) and name_of(use.value) != "self" and
                    not re.fullmatch(rf"{re.escape(ast.unparse(use))}\.(half|float|bfloat16|to|clamp)\([^()]*\)",
                                     ast.unparse(parent_of(use).value))),
                   "may give a weight other strides than its optimizer state, which a fused kernel does not support")
    if arguments[0].startswith("SGD"):
        # By default, DDP itself needs a gradient for every weight in every step.
        uses_all = program.mentions("DistributedDataParallel") and not program.mentions("find_unused_parameters")
        program.forbid([*_unfreezing(program), *filter(is_stored, program.mentions("grad")),
                        *filter(selects_layers, [] if uses_all else program.forward_code())],
                       "may start to train a weight later, for which fused SGD would have no momentum")


def _channels_last(program: Program, statement: Any, arguments: list[str]) -> None:
    # The capture has tried only the views that every forward pass takes.
    always = {node for node in program.forward_code() if not enclosing(node, (ast.If, ast.IfExp))}
    owners = ("self", arguments[0].partition(".")[0])
    views = [each for each in program.mentions("view") if {"grad", "weight", "data"} & words_in(each) or
             each not in always and any(is_called(node) and root_of(node) in owners for node in origins_of(each))]
    program.forbid([*views, *program.mentions("as_strided", "parameters_to_vector")], "depends on the memory format")


def _sdpa(program: Program, statement: Any, arguments: list[str]) -> None:
    if "need_weights" in arguments:
        call = next((node for node in ast.walk(statement) if isinstance(node, ast.Call)), statement)
        if not program.ignores_result(call, 1):
            program.forbid([statement], "may use the attention weights, which SDPA does not compute")
        if len(call.args) > 3 or any(each.arg is None or "mask" in each.arg for each in call.keywords):
            require_no_finite_mask(program)
            program.forbid((each for each in program.mentions("isnan", "isfinite", "nan_to_num", "nan_to_num_")
                            if not enclosing(each, ast.Assert)),
                           "may act on the NaN of a fully masked query, which SDPA lacks")
    elif "set_attn_implementation" in arguments[0]:
        program.forbid(program.mentions("attentions", "head_mask"), "needs the attention weights, which SDPA lacks")


CONDITIONS: dict[str, Callable[[Program, Any, list[str]], None]] = {
    "checkpointing": _checkpointing, "compile": _compile, "shard_optimizer": _shard_optimizer,
    "fsdp_wrap": _fsdp_wrap, "fused_optimizer": _fused_optimizer, "channels_last": _channels_last, "sdpa": _sdpa,
    "autocast": _autocast}


def require(rule: str, program: Program, statement: Any, arguments: list[str]) -> None:
    """Raises NoPatch unless the program meets the conditions for a change of `rule` at `statement`, which is None
    for an argument on the Trainer's command line."""
    if rule in ("sdpa", "compile", "compile_loss"):
        program.forbid([*(each for each in program.mentions("create_graph") if isinstance(each, ast.keyword) and
                          getattr(each.value, "value", None) is not False and name_of(each.value) != "create_graph"),
                        *(each for each in unknown_libraries(program.nodes)
                          if library_path(each).startswith(("torch.autograd.", "torch.func.")))],
                       "may need a double backward pass")
    if rule in CONDITIONS:
        CONDITIONS[rule](program, statement, arguments)


def own_switch(program: Program, rule: str) -> Any:
    """Returns the variable or attribute with which the script turns on the feature of `rule`, or None."""
    for use in program.mentions(*FEATURES.get(rule, ())):
        if rule == "compile" and (not is_called(use) or root_of(use) in ("re", "regex", "compile")):
            continue
        tests = [each.value for each in getattr(parent_of(use), "keywords", ()) if each.arg in ("enabled", "fused")]
        tests += [each.test for each in ancestors(use) if isinstance(each, ast.If) and use in nodes_in(each.body)]
        if tests and SWITCH.search(name_of(tests[0])):
            return tests[0]
    return None


def compile_flag(program: Program, switch: Any) -> str:
    """Returns the name of the command-line flag that sets `switch`, if it does nothing but compile, or else ""."""
    name = name_of(switch)
    for use in program.mentions(name):
        branch = parent_of(use)
        if not is_called(use) and not (isinstance(branch, ast.If) and not branch.orelse and all(
                called_name(getattr(each, "value", None)) in ("compile", "print", "info") for each in branch.body)):
            return ""
    return next((flag.value[2:] for call in map(parent_of, program.mentions("add_argument"))
                 if "action='store_true'" in ast.unparse(call) for flag in call.args
                 if str(getattr(flag, "value", "")).replace("-", "_") == f"__{name}"), "")
