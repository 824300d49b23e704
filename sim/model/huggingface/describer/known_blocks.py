"""Finds stepcast's hand-written blocks in the trace of a layer, and describes the rest as a generic block.

A block is taken if its linear modules and its core have the same shapes. Small weights that differ, such as a
further norm, go to the generic block.
"""
import fnmatch
import itertools
import re
from collections import Counter
from typing import Any, Iterator

from model_trace import Refusal, Step, Trace, linear_sizes

Json = dict[str, Any]
LENGTHS = 128, 256, 512
MIXING_OPERATORS = "bmm", "baddbmm", "convolution", "cumsum", "constant_pad_nd", "roll"


def is_within(path: str, scope: str) -> bool:
    return f"{path}.".startswith(f"{scope}.") or not scope


def is_norm(module: Any) -> bool:
    return "Norm" in type(module).__name__ and not any(module.children())


def count_parameters(module: Any) -> int:
    return sum(weight.numel() for weight in module.parameters())


class Layer:
    """One kind of layer. `fields` are those of the model file, which all kinds share."""

    def __init__(self, module: Any, traces: list[Trace], fields: Json, layer_type: str = "", window: int = 0) -> None:
        self.layer_type = layer_type
        self.modules, self.traces, self.fields = dict(module.named_modules()), traces, fields
        self.hidden: int = fields["hidden_size"]
        called = {step.path for step in traces[0].steps if step.kind == "linear"}
        self.steps = traces[0].steps + [Step("linear", path, linear_sizes(one), 0) for path, one in self.modules.items()
                                        if linear_sizes(one) and path not in called]
        for step in self.steps:
            if step.kind == "attention" and "sliding" in layer_type and not step.sizes["sliding_window"]:
                step.sizes["sliding_window"] = window
        self.spare = count_parameters(module)  # the parameters that no block has taken
        self.scopes: list[str] = []  # the modules whose operators the hand-written blocks include
        self.scan: str | None = None  # the one of them with a scan
        self.halves = 0  # the hand-written mixer and MLP
        self.norms: list[str] = []  # the paths of the norms that could be theirs
        self.other_norms: list[str] = []  # those within these blocks that stepcast's lack
        self.entry: Json = {"attention": False, "mlp": False}  # of the model's "layers"

    def operators(self, scope: str) -> Any:
        return sum((work for path, work in self.traces[0].work.items() if is_within(path, scope)), Counter())

    def agrees(self, **values: Any) -> bool:
        """Sets these fields of the model, unless another layer has given one of them another value."""
        if any(self.fields.get(key, value) != value for key, value in values.items()):
            return False
        self.fields.update(values)
        return True

    def linears(self, scope: str, **sizes: int) -> list[Step]:
        return [step for step in self.steps if step.kind == "linear" and step.rows == 1 and is_within(step.path, scope)
                and sizes.items() <= step.sizes.items() and "indexer" not in step.path[len(scope):]]

    def fused(self, scope: str, widths: list[int], besides: Step) -> dict[Step, str]:
        """Returns the modules that project the hidden state to `widths`, with the sections that each one spans."""
        def cover(first: int, free: list[Step]) -> Iterator[dict[Step, str]]:
            if first == len(widths):
                yield {}
            for last, step in itertools.product(range(first, len(widths)), free):
                if step.sizes["outputs"] == sum(widths[first:last + 1]):
                    for rest in cover(last + 1, [other for other in free if other is not step]):
                        yield {step: f":{first}" + f"-{last}" * (last > first)} | rest
        beside = [step for step in self.linears(scope, inputs=self.hidden) if step.parent == besides.parent]
        found: dict[Step, str] = next(cover(0, [step for step in beside if step is not besides]), {})
        return found if len(found) > 1 else dict.fromkeys(found, "")

    def take(self, steps: dict[Step, str], usual: str = "", matrix: str = "", bias: bool = False) -> None:
        """Gives `steps` to one hand-written `matrix`, whose modules have the `usual` names."""
        for step, sections in steps.items():
            self.steps.remove(step)
            self.spare -= (step.sizes["inputs"] + bias) * step.sizes["outputs"]
            if matrix and {one.name for one in steps} != set(usual.split()):
                self.fields["modules"].add(f"{step.name}={matrix}{sections}")

    def norm_size(self, width: int) -> int:
        return width * int(self.fields["norm_weights"] + self.fields["norm_bias"])

    def take_mlp(self, scope: str) -> int:
        """Takes the widest MLP within `scope`. Returns its inner width, or 0."""
        for down in sorted(self.linears(scope, outputs=self.hidden), key=lambda step: -step.sizes["inputs"]):
            width, own = down.sizes["inputs"], self.traces[0].work[down.parent]
            if any(own[name] for name in MIXING_OPERATORS) or any(
                    step.kind not in ("linear", "experts") and step.path == down.parent for step in self.steps):
                continue
            for gated in True, False:
                ups = self.fused(down.parent, [width] * (1 + gated), down)
                if ups and self.agrees(gated_mlp=gated):
                    self.take_matrices(ups, down, gated)
                    return width
        return 0

    def take_matrices(self, ups: dict[Step, str], down: Step, gated: bool) -> None:
        used, tensor = self.operators(down.parent), 2 * down.sizes["inputs"] * LENGTHS[0]
        self.fields.setdefault("activation", "swiglu" if gated and (used["silu"] or used["sigmoid"]) else
                               "gelu" if used["gelu"] or not used["relu"] else
                               "squared_relu" if used["pow"] else "relu")
        if down.parent:
            norms = [path for path, one in self.modules.items() if is_norm(one) and is_within(path, down.parent)]
            self.other_norms += norms
            saved = used["saved_bytes"] - sum(self.operators(path)["saved_bytes"] for path in norms)
            self.fields.setdefault("activation_tensors", max(saved // tensor - 1 - 2 * gated, 0))
        bias = self.fields.setdefault("linear_bias", down.sizes["bias"])
        self.take(ups, *(("gate_proj up_proj", "gate_up_proj") if gated else ("up_proj", "c_fc")), bias)
        self.take({down: ""}, "down_proj", "down_proj", bias)
        self.scopes.append(down.parent)

    def take_experts(self, step: Step, config: Any) -> None:
        module, scope, (count, top_k, width) = self.modules[step.path], step.parent, step.sizes.values()
        weights = dict(module.named_parameters())
        sizes = [weight.numel() for name, weight in weights.items() if "bias" not in name and weight.dim() > 1]
        matrices, bias = sum(sizes) / min(sizes), any("bias" in name for name in weights)
        inner = min(sizes) // (count * width)
        if matrices not in (2, 3) or not self.agrees(
                num_experts=count, num_experts_per_tok=top_k, moe_ffn_hidden_size=inner,
                gated_mlp=matrices == 3, linear_bias=bias, moe_latent_size=0 if width == self.hidden else width):
            raise Refusal("its experts are not MLPs of one size")
        self.steps.remove(step)
        self.scopes.append(scope)
        shared = self.take_mlp(scope)
        gates = self.linears(scope, inputs=self.hidden, outputs=1)[:1] if shared else []
        if not self.agrees(moe_shared_expert_intermediate_size=shared, moe_shared_expert_gate=bool(gates)):
            raise Refusal("its shared experts differ among the layers")
        self.take(dict.fromkeys(gates, ""))
        for inputs, outputs in ((self.hidden, width), (width, self.hidden)) if width != self.hidden else ():
            self.take({self.linears(scope, inputs=inputs, outputs=outputs)[0]: ""}, bias=bias)
        routers = self.linears(scope, inputs=self.hidden, outputs=count)[:1]
        self.take(dict.fromkeys(routers, ""), matrix="router", bias=bias)
        self.spare -= count_parameters(module) + (0 if routers else (self.hidden + bias) * count)
        names = self.modules[scope].state_dict(keep_vars=True)
        biases = [one for name, one in names.items() if re.search("correction_bias|expert_bias", name)]
        self.spare -= sum(one.numel() for one in self.modules[scope].parameters() if id(one) in map(id, biases))
        groups = getattr(config, "n_group", None) or 1
        is_sigmoid = any(work["sigmoid"] and work["topk"] for work in self.traces[0].work.values())
        self.agrees(moe_router_enable_expert_bias=bool(biases), moe_router_num_groups=groups,
                    moe_router_group_topk=getattr(config, "topk_group", None) or groups,
                    moe_router_score_function="sigmoid" if is_sigmoid else "softmax")
        self.entry["mlp"] = True

    def take_attention(self, core: Step) -> bool:
        heads, key_heads, dim, value_dim, window = core.sizes.values()
        outputs = self.linears(core.path, inputs=heads * value_dim, outputs=self.hidden)
        if not outputs or heads % key_heads:
            return False
        entry = {"num_heads": heads, "sliding_window": window}
        if self.take_latent_projections(core):
            entry["sliding_window"] *= not self.fields.get("index_n_heads")
        elif self.take_projections(core, outputs[-1]):
            entry |= {"num_kv_heads": key_heads, "head_dim": dim, "value_head_dim": value_dim * (value_dim != dim)}
        else:
            return False
        bias = self.fields.get("linear_bias") or self.fields.setdefault("attention_output_bias",
                                                                        outputs[-1].sizes["bias"])
        self.take({outputs[-1]: ""}, "o_proj", "linear_proj", bias)
        weights = dict(self.modules[core.path].named_parameters(recurse=False))
        self.spare -= heads * self.fields.setdefault("attention_sinks", any("sink" in name for name in weights))
        used = self.operators(core.path)
        self.entry |= entry | {"attention": True, "rotary": any(used[name] for name in ("neg", "stack", "cat"))}
        return True

    def take_projections(self, core: Step, output: Step) -> bool:
        heads, key_heads, dim, value_dim, _ = core.sizes.values()
        queries, keys = heads * dim, key_heads * dim
        for widths in [queries, queries, keys, keys], [queries, keys, key_heads * value_dim], [queries, keys]:
            found = self.fused(core.path, widths, output) if len(widths) == 3 or dim == value_dim else {}
            if found and self.agrees(attention_output_gate=len(widths) == 4, kv_lora_rank=0):
                break
        else:
            return False
        usual = "q_proj k_proj" + " v_proj" * (len(widths) > 2)
        self.take(found, usual, "linear_qkv", self.fields.setdefault("qkv_bias", next(iter(found)).sizes["bias"]))
        self.entry["keys_as_values"] = len(widths) == 2
        norms = {f"{core.path}.{name}": count_parameters(one)
                 for name, one in self.modules[core.path].named_children() if is_norm(one)}
        forms = {"per_head": [self.norm_size(dim)] * 2, "all_heads": [self.norm_size(queries), self.norm_size(keys)]}
        form = next((name for name, sizes in forms.items() if Counter(sizes) <= Counter(norms.values())), "none")
        self.other_norms += [path for path in norms if form == "none"]
        self.spare -= sum(forms.get(self.fields.setdefault("qk_norm", form), []))
        return True

    def take_latent_projections(self, core: Step) -> bool:
        named = {step.name: step for step in self.linears(core.path)}
        if not {"kv_a_proj_with_mqa", "kv_b_proj"} <= named.keys() or not any(
                named[name].sizes["outputs"] == core.sizes["num_heads"] * core.sizes["key_head_dim"]
                for name in named.keys() & {"q_proj", "q_b_proj"}):
            return False
        rank = named["kv_b_proj"].sizes["inputs"]
        rotary = named["kv_a_proj_with_mqa"].sizes["outputs"] - rank
        query_rank = named["q_b_proj"].sizes["inputs"] if "q_b_proj" in named else 0
        if not rotary or not self.agrees(kv_lora_rank=rank, q_lora_rank=query_rank, qk_rope_head_dim=rotary,
                                         qk_nope_head_dim=core.sizes["key_head_dim"] - rotary,
                                         v_head_dim=core.sizes["value_head_dim"]):
            return False
        bias = self.fields.setdefault("qkv_bias", named["kv_a_proj_with_mqa"].sizes["bias"])
        for name in named.keys() & {"q_proj", "q_a_proj", "q_b_proj", "kv_a_proj_with_mqa", "kv_b_proj"}:
            self.take({named[name]: ""}, bias=bias and "_a_" in name)
        self.spare -= self.norm_size(rank + query_rank)
        index = {step.name: step for step in self.steps if step.parent == f"{core.path}.indexer"}
        if self.fields.get("index_n_heads"):
            self.entry["indexer"] = bool(index)
            self.take({index[name]: "" for name in index.keys() & {"wq_b", "wk", "weights_proj"}})
            self.spare -= 2 * self.fields["index_head_dim"] * bool(index)
        return True

    def take_scan(self, core: Step) -> bool:
        heads, key_heads, dim, value_dim = core.sizes.values()
        keys, values, scope = key_heads * dim, heads * value_dim, core.path
        windows = [weight.shape[-1] for weight in self.modules[scope].parameters() if weight.dim() == 3]
        outputs = self.linears(scope, inputs=values, outputs=self.hidden)
        if core.kind == "mamba1" or not windows or not outputs or not any(map(is_norm, self.modules[scope].children())):
            return False
        convolution, gates = (2 * keys + values) * windows[0], []
        fields = {"linear_num_key_heads": key_heads, "linear_num_value_heads": heads, "linear_key_head_dim": dim,
                  "linear_value_head_dim": value_dim, "linear_conv_kernel_dim": windows[0]}
        if core.kind == "mamba2":
            widths, usual, small = [2 * values + 2 * keys + heads], "in_proj", 2 * keys + 2 * values
            fields = {"mamba_num_heads": heads, "mamba_num_groups": key_heads, "mamba_state_dim": dim,
                      "mamba_head_dim": value_dim, "mamba_conv_kernel_dim": windows[0]}
        elif core.kind == "kda":
            widths, usual, small = [keys, keys, values, heads], "b_proj q_proj k_proj v_proj", value_dim
            gates = [step for step in self.linears(scope) if re.fullmatch("[fg]_[ab]_proj", step.name)]
        else:
            widths, small = [keys, keys, values, values, heads, heads], value_dim
            usual = "in_proj_qkv in_proj_z in_proj_b in_proj_a"
        found = self.fused(scope, widths, outputs[-1])
        if not found or len(gates) != 4 * (core.kind == "kda") or not self.agrees(**fields):
            return False
        self.take(found, usual, usual.split()[0])
        self.take(dict.fromkeys([outputs[-1], *gates], ""))
        self.spare -= convolution + small + scan_parameters(core)
        self.entry["mixer"], self.scan = core.kind, scope
        del self.entry["attention"]
        return True

    def take_known_blocks(self, config: Any) -> None:
        for step in [step for step in self.steps if step.kind == "experts"][:1]:
            self.take_experts(step, config)
        if not self.entry["mlp"] and (width := self.take_mlp("")):
            self.entry |= {"mlp": True, "experts": False, "ffn_hidden_size": width}
        halves = int(self.entry["mlp"])
        cores = [step for step in self.steps if step.kind not in ("linear", "experts") and step.path]
        for core in sorted(cores, key=lambda step: step.kind == "attention"):
            if self.take_attention(core) if core.kind == "attention" else self.take_scan(core):
                self.steps.remove(core)
                self.scopes.append(core.path)
                halves += 1
                break
        norms = [path for path, one in self.modules.items() if is_norm(one) and path in self.traces[0].work
                 and count_parameters(one) == self.norm_size(self.hidden)
                 and path not in self.other_norms and not any(is_within(path, core.path) for core in cores)]
        has_bias = self.fields.get("linear_bias") or self.fields.get("attention_output_bias")
        if halves == 2:
            self.fields.setdefault("parallel_block", len(norms) == 1 and "hc_mult" not in self.fields)
            self.fields.setdefault("post_norms", len(norms) >= 4 and not has_bias)
        self.halves, self.norms = halves, norms

    def generic_block(self, calls: int, tp_plan: dict[str, Any]) -> Json:
        """Returns what no hand-written block has taken, for a layer that runs `calls` times."""
        shared = self.halves == 2 and self.fields["parallel_block"]
        norms = self.halves * (1 + self.fields.get("post_norms", False)) - shared
        self.spare -= norms * self.norm_size(self.hidden)
        steps: list[Json] = []
        for before, step in zip([None, *self.steps], self.steps):
            if step.kind == "experts":
                raise Refusal("it has several sets of experts in a layer, or runs a layer with experts again")
            if step.kind != "linear":
                steps += [{"kind": step.kind} | {key: size for key, size in step.sizes.items() if size}] * calls
                self.spare -= scan_parameters(step) * calls
                continue
            inputs, outputs, bias = step.sizes.values()
            self.spare -= (inputs + bias) * outputs
            role = next((role for name, role in tp_plan.items() if fnmatch.fnmatch(f"layers.0.{step.path}", name)), "")
            rows = round(step.rows * calls, 4)
            new = {"modules": {}, "inputs": inputs, "bias": bias, "rows_per_token": rows,
                   "split": role if role in ("colwise", "rowwise") and rows == 1 else "none"}
            if not (before and before.source == step.source != 0 and step.name not in steps[-1]["modules"]
                    and steps[-1] | {"modules": {}} == new):
                steps.append(new)
            steps[-1]["modules"][step.name] = outputs
        return {"steps": steps} | self.remainder(self.norms[:norms], calls)

    def remainder(self, taken_norms: list[str], calls: int) -> Json:
        """Fits the work outside all steps and hand-written blocks to a * tokens + b * tokens^2."""
        def is_left(path: str) -> bool:
            if path in self.norms or path in self.other_norms:
                return path not in taken_norms
            scope = max((scope for scope in self.scopes if is_within(path, scope)), key=len, default=None)
            work = self.traces[0].work.get(path, {})
            # A hand-written block has no other GEMM or convolution than its router's and its scan's.
            if scope is None or (path != scope and work.get("flops") and not work.get("topk") and scope != self.scan):
                return True
            return any(is_within(path, step.parent) and len(step.parent) > len(scope) for step in self.steps)
        totals: list[Any] = [sum((work for path, work in trace.work.items() if is_left(path)), Counter())
                             for trace in self.traces]
        if totals[0]["kernels"] != totals[-1]["kernels"]:
            raise Refusal("a layer loops over its tokens, in a scan that stepcast has no kernel for")
        block: Json = {"kernels": max(calls * totals[0]["kernels"] - len(self.steps) - self.halves, 1)}
        for key in "flops", "saved_bytes", "moved_bytes":
            # Each hand-written half has its own residual sum, which moves three 16-bit tensors.
            known = 6 * self.hidden * self.halves * (key == "moved_bytes" and is_left(""))
            short, middle, long = (max(total[key] / tokens - known, 0) for total, tokens in zip(totals, LENGTHS))
            of_pair = max(middle - short, 0) / (LENGTHS[1] - LENGTHS[0])
            of_token = max(middle - of_pair * LENGTHS[1], 0)
            if abs(of_token + of_pair * LENGTHS[2] - long) > 0.1 * long + self.hidden:
                raise Refusal(f"the {key} of a layer are neither linear nor quadratic in its tokens")
            block |= {key: round(calls * of_token), f"pair_{key}": round(calls * of_pair, 2)}
        mixes = block["pair_moved_bytes"] > 0 or any(totals[0][name] for name in MIXING_OPERATORS)
        masks = "sparse" in self.layer_type or any("indexer" in step.path for step in self.steps)
        return block | {"masks_keys": masks and not self.fields.get("index_n_heads"), "mixes_tokens": mixes,
                        "passes_tensors": self.traces[0].passes_tensors}


def scan_parameters(core: Step) -> int:
    """Returns the weights of stepcast's kernel for `core`: decays, step sizes and Mamba-2's skip connection."""
    per_head = {"gated_deltanet": 2, "kda": 1 + core.sizes["key_head_dim"], "mamba2": 3}
    return core.sizes["num_heads"] * per_head.get(core.kind, 0)
