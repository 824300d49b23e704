"""The describer: reads a config.json from standard input, and prints an object with an "error", or with stepcast's
"model" file and the traced "parameters" and forward "flops" of some "tokens", against which stepcast checks it.

It builds only the classes of the installed Transformers, so no code and no download that the file names can run.
"""
import collections
import contextlib
import itertools
import json
import re
import sys
import traceback
from typing import Any
from unittest import mock

import torch
import transformers
from transformers.modeling_layers import GradientCheckpointingLayer
from transformers.models.auto import modeling_auto

from known_blocks import LENGTHS, Json, Layer, count_parameters, is_norm
from model_trace import Refusal, Trace, failing_line, traced

MAX_LAYERS = 1000
# Fields are left out if they have these values, or else false, 0 or "none". None keeps a field with any value.
USUAL: Json = {
    **dict.fromkeys("rotary experts indexer attention mlp norm_weights hc_weights final_norm dropout".split(), True),
    **dict.fromkeys("rows_per_token kernels".split(), 1),
    **dict.fromkeys("linear_bias qkv_bias norm_bias tied_embeddings gated_mlp position_embedding".split())}


def without_usual(fields: Json) -> Json:
    return {key: value for key, value in fields.items()
            if (value != USUAL[key] if key in USUAL else value and value != "none")}


def build(given: Json) -> tuple[Any, Any]:
    """Returns the model on the meta device, and the configuration of its text part."""
    def cleaned(value: Any) -> Any:
        if not isinstance(value, dict):
            return list(map(cleaned, value)) if isinstance(value, list) else value
        # Transformers writes infinity as an object. An implementation may name a kernel on the Hub.
        return float(value["__float__"]) if "__float__" in value else {
            key: cleaned(item) for key, item in value.items()
            if not re.search("implementation|quantization|auto_map", key)}
    kind = given.get("model_type")
    is_causal = kind in modeling_auto.MODEL_FOR_CAUSAL_LM_MAPPING_NAMES
    has_images = kind in modeling_auto.MODEL_FOR_IMAGE_TEXT_TO_TEXT_MAPPING_NAMES
    if not is_causal and not has_images:
        raise Refusal(f"Transformers {transformers.__version__} has no such causal language model, and remote code is "
                      "not run. Upgrade Transformers, write the model's fields, or use `stepcast capture`")
    config = transformers.CONFIG_MAPPING[kind].from_dict(cleaned(given))
    text = config.get_text_config(decoder=True)
    if getattr(text, "num_hidden_layers", 0) > MAX_LAYERS:
        raise Refusal(f"it describes at most {MAX_LAYERS} layers")
    is_encoder = hasattr(type(text), "add_cross_attention") and not getattr(text, "is_decoder", True)
    if config.is_encoder_decoder or is_encoder or getattr(text, "is_causal", True) is False:
        raise Refusal("it is not a decoder with causal attention")
    has_images &= text is not config or not is_causal
    with torch.device("meta"):
        auto = transformers.AutoModelForImageTextToText if has_images else transformers.AutoModelForCausalLM
        model = auto.from_config(config, dtype=torch.bfloat16, trust_remote_code=False)
    model.tie_weights()
    words, head = model.get_input_embeddings(), model.get_output_embeddings()
    if not isinstance(head, torch.nn.Linear) or getattr(words, "embedding_dim", 0) != head.in_features:
        raise Refusal("its embedding and its output matrix do not have one width")
    body = model.get_decoder() if has_images else model
    return torch.nn.ModuleDict({"body": body, "words": words, "head": head}), text


def layers_of(model: Any, config: Any) -> dict[Any, int]:
    """Numbers the kinds of layers. Two layers are of one kind if their classes, weights and settings agree."""
    def signature(layer: Any) -> str:
        return repr([(type(one), [weight.shape for weight in one.parameters(recurse=False)],
                      [(key, value) for key, value in vars(one).items() if isinstance(value, (int, str))
                       and not re.search("^_|(idx|_index|layer_id|layer_num|layer_number|depth)$", key)])
                     for one in layer.modules()])
    lists = [one for one in model.modules() if isinstance(one, torch.nn.ModuleList)]
    layers = [layer for one in lists for layer in one if isinstance(layer, GradientCheckpointingLayer)
              and not re.search("Vision|Audio", type(layer).__name__)] or max(lists, key=count_parameters)
    if sum(map(count_parameters, layers)) != count_parameters(torch.nn.ModuleList(layers)):
        raise Refusal("its layers share weights")
    types = itertools.chain(getattr(config, "layer_types", None) or [], itertools.repeat(""))
    kinds: dict[tuple[str, str], int] = {}
    return {layer: kinds.setdefault((signature(layer), str(kind)), len(kinds)) for layer, kind in zip(layers, types)}


def norm_fields(modules: dict[str, Any], work: dict[str, Any], hidden: int) -> Json:
    """Returns the form of the first norm of the hidden state, and prefers one with weights."""
    for path, used in sorted(work.items(), key=lambda item: not count_parameters(modules[item[0]])):
        module = modules[path]
        if is_norm(module) and count_parameters(module) in (0, hidden, 2 * hidden):
            centers = bool(used["sub"] or used["native_layer_norm"])
            return {"norm": "layer_norm" if centers else "rms_norm", "norm_weights": count_parameters(module) > 0,
                    "norm_bias": centers and count_parameters(module) == 2 * hidden,
                    "fp32_norm": used["saved_bytes"] >= 8 * hidden * LENGTHS[0]}
    return {"norm": "rms_norm", "norm_weights": False, "norm_bias": False}


def outside_block(model: Any, kinds: dict[Any, int], traces: list[Any], fields: Json) -> tuple[Layer, Json]:
    """Sets the fields of the embedding and the head, and returns what else the model has outside its layers."""
    rest, hidden = Layer(model, traces, fields), fields["hidden_size"]
    inner = {one for layer in kinds for one in layer.modules()}
    rest.steps = [step for step in rest.steps if rest.modules[step.path] not in inner | {model["head"]}]
    if len(rest.steps) > max(len(kinds), 8):
        raise Refusal("its layers are not modules of one list")
    ran = {path: rest.modules[path] for path in traces[0].work}
    tables = [one for one in ran.values() if isinstance(one, torch.nn.Embedding) and one is not model["words"]]
    positions = [one.num_embeddings for one in tables if one.embedding_dim == hidden][:1]
    if positions and fields["position_embedding"] == "none" and positions[0] > 8:
        fields |= {"position_embedding": "learned", "max_positions": positions[0]}
    norms = [path for path, one in ran.items() if is_norm(one) and count_parameters(one) == rest.norm_size(hidden)]
    fields |= {"tied_embeddings": model["head"].weight is model["words"].weight, "final_norm": bool(norms),
               "embedding_norm": len(norms) > 1, "logits_bias": model["head"].bias is not None}
    rows = fields["vocab_size"] * (2 - fields["tied_embeddings"]) + fields.get("max_positions", 0)
    rest.spare -= (sum(map(count_parameters, kinds)) + rows * hidden + len(norms[:2]) * rest.norm_size(hidden)
                   + fields["logits_bias"] * fields["vocab_size"])
    known = [model["words"], model["head"], *(ran[path] for path in norms[:2]), *tables[:"max_positions" in fields]]
    rest.scopes = [path for path, one in ran.items() if one in known or not count_parameters(one)]
    for trace, (path, one) in itertools.product(traces, ran.items()):
        if any(one.children()):  # Its own operators build masks and positions.
            trace.work.pop(path, None)
    return rest, rest.generic_block(1, {})


def layer_list(entries: list[Json]) -> list[Json]:
    """Returns the shortest pattern that repeats to `entries`, with counts."""
    period = next(size for size in range(1, len(entries) + 1) if entries[size:] == entries[:len(entries) - size])
    return [{"count": len(list(run))} | entry for entry, run in itertools.groupby(entries[:period])]


def describe(given: Json) -> Json:
    """Adds the keys of the text model, except for sizes that Transformers ignores."""
    read = set()

    def watch(config: Any, key: str) -> Any:
        if "/models/" in sys._getframe(1).f_code.co_filename:  # Other code also visits all keys.
            read.add(key)
        return attribute(config, key)
    attribute = transformers.PreTrainedConfig.__getattribute__
    with mock.patch.object(transformers.PreTrainedConfig, "__getattribute__", watch):
        model, config = build(given)
        answer = describe_model(model, config)
    text = given.get("text_config") or given.get("llm_config") or given.get("language_config") or given
    read |= {key for key in text if key in config.__dataclass_fields__ or key not in vars(config)}
    experts = [key for key, value in text.items()
               if key not in read and re.search("expert|moe", key) and type(value) is int and value > 1]
    if experts and "num_experts" not in answer["model"]:
        raise Refusal(f"Transformers ignores {experts[0]} and builds a dense model. Write the model's fields, or "
                      "remove the keys of experts if it has none")
    sizes = [value for key, value in (text | config.to_dict()).items() if key in read or key not in text]
    # Public files repeat their sizes under older names, and have switches that the family's code has built in.
    read |= {key for key, value in text.items() if (type(value) is not int or value < 2 or value in sizes)
             and answer["model"].get(key, value) == value}
    return answer | {"read_keys": sorted(read & text.keys())}


def describe_model(model: Any, config: Any) -> Json:
    model.train()
    kinds = layers_of(model, config)

    def run(ids: Any) -> None:
        result = model["body"](input_ids=ids, use_cache=False)
        if "logits" not in result:
            model["head"](result[0])
    tracers = [traced(model, run, kinds, tokens) for tokens in LENGTHS]
    counts = collections.Counter(kinds.values())
    first = {kind: layer for layer, kind in reversed(kinds.items())}
    hidden, usual = model["head"].in_features, counts.most_common(1)[0][0]
    fields: Json = {"name": config.model_type, "source": f"described from Transformers {transformers.__version__}",
                    "num_layers": len(kinds), "hidden_size": hidden, "vocab_size": model["head"].out_features,
                    "logit_softcapping": bool(getattr(config, "final_logit_softcapping", None)), "modules": set()}
    fields |= norm_fields(dict(first[usual].named_modules()), tracers[0].layers[usual].work, hidden)
    streams, uneven = divmod(tracers[0].layers[usual].stream, hidden)
    for tracer, kind in itertools.product(tracers, counts):  # Cross-attention to images does not run.
        tracer.layers.setdefault(kind, Trace(stream=streams * hidden))
    if uneven or getattr(config, "hidden_size", hidden) != hidden or any(
            trace.stream != streams * hidden for trace in tracers[0].layers.values()):
        raise Refusal("its layers are not as wide as its embedding")
    if streams > 1:
        fields |= {"hc_mult": streams, "hc_weights": False}
    names = {name.rpartition(".")[2] for name, _ in model.named_parameters()} | {
        name.rpartition(".")[2] for name, _ in model.named_modules()}
    if {"wq_b", "wk", "weights_proj", "q_b_proj"} <= names and "sinks" not in names and config.qk_rope_head_dim:
        fields |= {key: getattr(config, key) for key in ("index_n_heads", "index_head_dim", "index_topk")}
    types = dict(zip(kinds.values(), getattr(config, "layer_types", None) or []))
    layers = {kind: Layer(first[kind], [tracer.layers[kind] for tracer in tracers], fields, str(types.get(kind)),
                          getattr(config, "sliding_window", None) or 0) for kind, _ in counts.most_common()}
    for kind, layer in layers.items():
        if layer.traces[0].calls == counts[kind]:
            layer.take_known_blocks(config)
    rotates = fields.get("kv_lora_rank") or any(layer.entry.get("rotary") for layer in layers.values())
    fields["position_embedding"] = "rotary" if rotates else "none"
    fields["dropout"] = fields["norm"] != "layer_norm" or any(
        layer.operators("")[name] for layer in layers.values() for name in ("bernoulli_", "native_dropout"))
    tp_plan = getattr(config, "base_model_tp_plan", None) or {}
    blocks = {kind: layer.generic_block(layer.traces[0].calls // counts[kind], tp_plan)
              for kind, layer in layers.items()}
    rest, outside = outside_block(model, kinds, [tracer.outside for tracer in tracers], fields)
    return {"model": assemble(fields, list(kinds.values()), layers, blocks, rest, outside),
            "parameters": count_parameters(model), "tokens": LENGTHS[0],
            "flops": tracers[0].outside.flops + sum(trace.calls * trace.flops for trace in tracers[0].layers.values())}


def assemble(fields: Json, order: list[int], layers: dict[int, Layer], blocks: dict[int, Json], rest: Layer,
             outside: Json) -> Json:
    """Returns the model file. `order` has the kind of each layer, and `outside` runs in the first one."""
    # Hand-written blocks may have small weights that the model lacks. Other weights make up for them.
    rest.spare += sum(min(layers[kind].spare, 0) for kind in order)
    named: dict[str, Json] = {}

    def names_of(layer: Layer, block: Json, name: str) -> list[str]:
        block = without_usual(block | {"steps": list(map(without_usual, block["steps"])),
                                       "parameters": max(layer.spare, 0)})
        # Scale factors and such need no block.
        matters = block.keys() & {"steps", "parameters", "mixes_tokens", "passes_tensors", "masks_keys"}
        if not matters and (layer.halves or layer is rest):
            return []
        name = next((known for known, other in named.items() if other == block), name)
        named[name] = block
        return [name]
    heads = [step["num_heads"] for block in blocks.values() for step in block["steps"] if "num_heads" in step]
    sizes = {"num_heads": min(heads, default=1), "num_kv_heads": 0, "ffn_hidden_size": 0,
             "head_dim": 0 if fields.get("kv_lora_rank") else 64}
    for key, otherwise in sizes.items():
        fields[key] = next((layer.entry[key] for layer in layers.values() if key in layer.entry), otherwise)
    fields.setdefault("activation", "swiglu" if fields.get("gated_mlp") else "gelu")
    fields["ffn_hidden_size"] = fields["ffn_hidden_size"] or fields.get("moe_ffn_hidden_size", 0)
    entries = {}
    for kind, layer in sorted(layers.items()):
        entry = {key: value for key, value in layer.entry.items() if key not in sizes or value != fields[key]}
        entry["experts"] = entry.get("experts", True) or "num_experts" not in fields
        entry["rotary"] = entry.get("rotary", True) or fields["position_embedding"] != "rotary"
        if "head_dim" in entry or entry.get("num_heads"):
            entry.setdefault("num_kv_heads", layer.entry.get("num_kv_heads", 0))
        entries[kind] = without_usual(entry | {"blocks": names_of(layer, blocks[kind], f"block{len(named) + 1}")})
    listed = [entries[kind] for kind in order]
    if first := names_of(rest, outside, "outside"):
        listed[0] = listed[0] | {"blocks": first + listed[0].get("blocks", [])}
    fields |= {"modules": sorted(fields["modules"]), "blocks": named,
               "layers": layer_list(listed) if any(listed) else []}
    return without_usual({"linear_bias": False, "qkv_bias": False} | fields)


def main() -> None:
    transformers.logging.set_verbosity(50)
    transformers.PreTrainedModel.initialize_weights = lambda _: None
    with contextlib.redirect_stdout(sys.stderr):
        try:
            result = describe(json.load(sys.stdin))
        except Refusal as refusal:
            result = {"error": str(refusal)}
        except Exception as error:
            reason = " ".join(str(error).split())[:300]
            result = {"error": f"Transformers {transformers.__version__} cannot build or trace it: "
                               f"{type(error).__name__}: {reason}"
                               + failing_line(traceback.extract_tb(error.__traceback__))}
    print(json.dumps(result))
