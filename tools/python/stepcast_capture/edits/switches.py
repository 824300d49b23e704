"""Finds the switches with which a script makes an edit itself."""
from __future__ import annotations

import ast
import re
from typing import Any

from stepcast_capture.edits.program import Program
from stepcast_capture.edits.source import ancestors, called_name, library_path, name_of, nodes_in, parent_of

# The names by which a script turns on the feature of a rule.
FEATURES = {"compile": ("compile",), "autocast": ("autocast",), "sdpa": ("scaled_dot_product_attention",),
            "tf32": ("allow_tf32", "set_float32_matmul_precision"),
            "checkpointing": ("gradient_checkpointing_enable", "use_reentrant"), "fused_optimizer": ("fused",)}
SWITCH = re.compile(r"compil|(^|_)amp|autocast|16|mixed|flash|sdpa|tf32|checkpoint|fused", re.I)


def _is_called(node: ast.AST) -> bool:
    return getattr(parent_of(node), "func", None) is node


def own_switch(program: Program, rule: str) -> Any:
    """Returns the variable or attribute with which the script turns on the feature of `rule`, or None."""
    for use in program.mentions(*FEATURES.get(rule, ())):
        if rule == "compile" and not (_is_called(use) and (library_path(use) or ast.unparse(use)) not in
                                      ("re.compile", "regex.compile", "compile")):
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
        if not _is_called(use) and not (isinstance(branch, ast.If) and not branch.orelse and all(
                called_name(getattr(each, "value", None)) in ("compile", "print", "info") for each in branch.body)):
            return ""
    return next((flag.value[2:] for call in map(parent_of, program.mentions("add_argument"))
                 if "action='store_true'" in ast.unparse(call) for flag in call.args
                 if str(getattr(flag, "value", "")).replace("-", "_") == f"__{name}"), "")
