"""Builds the Hugging Face Transformers model of a training step, with its checkpointed, frozen and adapted layers."""
import functools

import torch
import transformers
from torch.utils.checkpoint import checkpoint
from transformers.initialization import no_init_weights

from pytorch.pytorch_scenario import Json, checkpointed_layers, describe_field, unknown_fields

# Fields of a model that every architecture takes with any value, and their names in a Transformers config.
SIZES = {
    "num_layers": "num_hidden_layers", "hidden_size": "hidden_size", "num_heads": "num_attention_heads",
    "num_kv_heads": "num_key_value_heads", "head_dim": "head_dim", "ffn_hidden_size": "intermediate_size",
    "tied_embeddings": "tie_word_embeddings",
}
EXPERT_SIZES = ("num_experts", "num_experts_per_tok", "moe_ffn_hidden_size")

# The field values that define each architecture. A field that is not listed must be switched off.
LLAMA: Json = {"activation": "swiglu", "gated_mlp": True, "norm": "rms_norm", "position_embedding": "rotary",
               "causal": True, "final_norm": True}
ROUTER: Json = {"interleave_moe_layer_step": 1, "moe_router_score_function": "softmax", "moe_router_num_groups": 1,
                "moe_router_group_topk": 1}
ARCHITECTURES: dict[str, Json] = {
    "llama": LLAMA,
    "qwen2": {**LLAMA, "qkv_bias": True},
    "qwen3": {**LLAMA, "qk_norm": "per_head"},
    "gemma2": {**LLAMA, "activation": "gelu", "post_norms": True, "logit_softcapping": True, "fp32_norm": True},
    "mixtral": {**LLAMA, **ROUTER},
    "qwen3_moe": {**LLAMA, **ROUTER, "qk_norm": "per_head"},
}


def architecture(model: Json) -> str:
    """Returns the Transformers model_type that is closest to a model; unsupported() lists the differences."""
    has_qk_norm = model.get("qk_norm", "none") != "none"
    if model.get("num_experts"):
        return "qwen3_moe" if has_qk_norm else "mixtral"
    if model.get("post_norms"):
        return "gemma2"
    if has_qk_norm:
        return "qwen3"
    return "qwen2" if model["qkv_bias"] else "llama"


def sliding_windows(model: Json) -> list[int]:
    """Returns the attention window of each layer in tokens; 0 is full attention."""
    period = [run.get("sliding_window", 0) for run in model.get("layers", [{}]) for _ in range(run.get("count", 1))]
    return [period[layer % len(period)] for layer in range(model["num_layers"])]


def unsupported(step: Json) -> list[str]:
    """Returns an error message for each field of a step that build() cannot honor."""
    model = step["model"]
    kind = architecture(model)
    required = ARCHITECTURES[kind]
    errors = [f"{describe_field('model', key, model.get(key, False))} is not supported: the closest Transformers "
              f"model, {kind}, has {describe_field('model', key, value)}"
              for key, value in required.items() if model.get(key, False) != value]
    known = ["name", "source", "vocab_size", *SIZES, *EXPERT_SIZES, *required]
    if kind == "gemma2":
        known.append("layers")
        for run in model.get("layers", []):
            errors += unknown_fields("model.layers", {key: True for key in run}, ("count", "sliding_window"))
        if len(set(sliding_windows(model)) - {0}) > 1:
            errors.append("model.layers with several sizes of sliding_window is not supported; use one size")
    errors += unknown_fields("model", model, known)
    if checkpointed_layers(step) is None:
        errors.append(f"plan.recompute = {step['plan']['recompute']} is not supported; use none, full, \"first N\" "
                      "or \"every N\"")
    return errors


def make_config(step: Json) -> transformers.PreTrainedConfig:
    """Returns the Transformers config of a step. Its constants are those of `stepcast live`."""
    model, seq_len = step["model"], step["training"]["seq_len"]
    kind = architecture(model)
    fields = {theirs: model[ours] for ours, theirs in SIZES.items()}
    if kind == "mixtral":
        fields.update(num_local_experts=model["num_experts"], intermediate_size=model["moe_ffn_hidden_size"],
                      num_experts_per_tok=model["num_experts_per_tok"])
    elif kind == "qwen3_moe":
        fields.update(num_experts=model["num_experts"], moe_intermediate_size=model["moe_ffn_hidden_size"],
                      num_experts_per_tok=model["num_experts_per_tok"])
    elif kind == "gemma2":
        # Gemma 2 builds the mask of its window even if no layer uses it, unless the window exceeds the sequence.
        windows = sliding_windows(model)
        fields.update(sliding_window=max(windows) or seq_len + 1,
                      layer_types=["sliding_attention" if window else "full_attention" for window in windows])
    return transformers.AutoConfig.for_model(
        kind, vocab_size=step["padded_vocab_size"], max_position_embeddings=seq_len, use_cache=False, rms_norm_eps=1e-5,
        rope_parameters={"rope_type": "default", "rope_theta": 10000.0}, **fields)


def build(step: Json, dtype: torch.dtype) -> transformers.PreTrainedModel:
    """Returns the causal language model of a step in training mode, with uninitialized weights."""
    with no_init_weights():
        model = transformers.AutoModelForCausalLM.from_config(make_config(step), dtype=dtype,
                                                              attn_implementation="sdpa")
    model.tie_weights()
    layers = model.model.layers
    # gradient_checkpointing_enable() sets the same two attributes, but on all layers.
    for index in checkpointed_layers(step) or ():
        layers[index].gradient_checkpointing = True
        layers[index]._gradient_checkpointing_func = functools.partial(checkpoint, use_reentrant=False)
    frozen = step["training"].get("frozen", {})
    layers[:frozen.get("layers", 0)].requires_grad_(False)
    model.model.embed_tokens.requires_grad_(not frozen.get("embedding", False))
    return model.train()


def add_adapters(model: transformers.PreTrainedModel, step: Json) -> None:
    """Freezes the model and puts PEFT's LoRA adapters into it, in place."""
    import peft  # Only steps with adapters need it.
    adapters = step["training"]["adapters"]
    targets = adapters.get("targets", ["q_proj", "v_proj"])
    saved = [{"embedding": "embed_tokens", "head": "lm_head"}[name] for name in adapters.get("also_trained", [])]
    config = peft.LoraConfig(r=adapters["rank"], lora_dropout=adapters.get("dropout", 0), modules_to_save=saved or None,
                             target_modules="all-linear" if targets == "all_linear" else targets)
    peft.get_peft_model(model, config, autocast_adapter_dtype=adapters.get("dtype", "fp32") == "fp32")
    model.train()
