"""Records what Megatron-LM's parser and validation make of its flags, in the file that the argument names.

It needs the packages of launch_megatron.py on PYTHONPATH. A flag whose value is None is given without a value.
"""
import argparse
import contextlib
import os
import pathlib
import sys
from importlib import import_module
from typing import Any

import torch

from launch_megatron import import_megatron, settings_of
from one_key_changes import UNLISTED, Change, Json, changed, record


def flags(text: str) -> list[tuple[str, str | None]]:
    return [("--" + name, value or None) for name, _, value in (word.partition("=") for word in text.split())]


DENSE = ("num-layers=8 hidden-size=1024 num-attention-heads=16 seq-length=512 max-position-embeddings=1024 "
         "vocab-size=32000 micro-batch-size=2 global-batch-size=64 bf16 use-distributed-optimizer ")
LLAMA = DENSE + ("swiglu normalization=RMSNorm position-embedding-type=rope disable-bias-linear ffn-hidden-size=2048 "
                 "group-query-attention num-query-groups=4 untie-embeddings-and-output-weights ")
BASES = {name: dict(flags(text)) for name, text in {
    "gpt": DENSE,
    "split": LLAMA + "tensor-model-parallel-size=2 pipeline-model-parallel-size=2 sequence-parallel "
                     "recompute-granularity=full recompute-method=block recompute-num-layers=2",
    "moe": LLAMA + "num-experts=8 expert-model-parallel-size=4 moe-router-topk=4 moe-ffn-hidden-size=512 "
                   "moe-token-dispatcher-type=alltoall",
    "aware": LLAMA + "use-precision-aware-optimizer exp-avg-dtype=fp8 exp-avg-sq-dtype=fp8",
    "window": LLAMA + "window-size=127,0"}.items()}
ADDED = {
    "gpt": "kv-channels=128 num-query-groups=4 num-experts=0 context-parallel-size=2 fp8-format fp16 "
           "attention-backend optimizer cuda-graph-impl " + " ".join(f"{flag}={UNLISTED}" for flag in (
               "attention-backend", "transformer-impl", "cuda-graph-impl", "softmax-type", "fp8-format", "fp4-format",
               "cross-entropy-fusion-impl", "optimizer", "normalization", "position-embedding-type")),
    "split": "recompute-method=unlisted recompute-method=uniform num-layers-per-virtual-pipeline-stage=2 "
             "num-layers-per-virtual-pipeline-stage=4 num-virtual-stages-per-pipeline-rank=4",
    "moe": "moe-layer-freq " + " ".join("moe-layer-freq=" + pattern for pattern in (
        "2", "3", "([1]*3+[0]*1)*2", "4*[0,1]", "[0]+7*[1]", "[0,1]*2*2", "[0]*(1+1)+[1]*6", "(([0]+[1])*2)*2",
        "[0]*3+[1]*5", "1*[0,0,1,1,1,1,1,1]", "[1,1,1,1,1,1,1,0,]", "[0]*4-[1]*4")),
    "aware": "exp-avg-dtype=bf16 exp-avg-dtype=fp32 exp-avg-dtype=unlisted exp-avg-sq-dtype=fp16 "
             "main-grads-dtype=bf16 main-grads-dtype=unlisted main-params-dtype=unlisted",
    "window": "window-attn-skip-freq=2 window-attn-skip-freq=3 window-attn-skip-freq=[1,1,0,0]*2"}


def resolve(keys: Json) -> Json:
    args = PARSER.parse_args([word for pair in keys.items() for word in pair if word is not None])
    vars(args).update(rank=0, world_size=8, _is_global_batch_size_explicitly_specified="--global-batch-size" in keys)
    arguments.validate_args(args)
    config = import_module("megatron.training.argument_utils").core_transformer_config_from_args(args)
    settings, layers, period = settings_of(args, config), range(config.num_layers), config.moe_layer_freq
    has_window = import_module("megatron.core.transformer.utils").is_layer_window_attention
    is_moe, is_latent = bool(config.num_moe_experts), config.multi_latent_attention
    precision = {torch.bfloat16: "bf16", torch.float16: "fp16", torch.float32: "fp32"}[args.params_dtype]
    return {
        "model.num_layers": config.num_layers, "model.hidden_size": config.hidden_size,
        "model.num_kv_heads": config.num_query_groups, "model.head_dim": None if is_latent else config.kv_channels,
        "model.ffn_hidden_size": config.ffn_hidden_size, "model.gated_mlp": config.gated_linear_unit,
        "model.norm": "rms_norm" if config.normalization == "RMSNorm" else "layer_norm",
        "model.linear_bias": config.add_bias_linear, "model.qkv_bias": config.add_qkv_bias,
        "model.tied_embeddings": not args.untie_embeddings_and_output_weights,
        "model.max_positions": args.max_position_embeddings * (args.position_embedding_type == "learned_absolute"),
        "model.attention_sinks": config.softmax_type == "learnable",
        "model.num_experts_per_tok": config.moe_router_topk if is_moe else None,
        "model.moe_ffn_hidden_size": config.moe_ffn_hidden_size if is_moe else None,
        "moe_layers": is_moe * (len(layers[::period]) if isinstance(period, int) else sum(period)),
        "window_layers": sum(has_window(config.window_size, config.window_attn_skip_freq, i + 1) for i in layers),
        "moment_bytes": (args.exp_avg_dtype.itemsize + args.exp_avg_sq_dtype.itemsize
                         if args.use_precision_aware_optimizer else None),
        "plan.tp": args.tensor_model_parallel_size, "plan.pp": args.pipeline_model_parallel_size,
        "plan.dp": args.data_parallel_size, "plan.ep": args.expert_model_parallel_size,
        "plan.virtual_stages": args.virtual_pipeline_model_parallel_size or 1,
        "plan.micro_batch_size": args.micro_batch_size, "plan.sequence_parallel": config.sequence_parallel,
        "plan.zero_stage": settings["plan.zero_stage"] or +args.use_layer_wise_distributed_optimizer,
        "plan.overlap_grad_reduce": settings.get("plan.overlap_grad_reduce"),
        "plan.recompute": settings.get("plan.recompute", config.recompute_granularity or "none"),
        "training.gradient_dtype": ("fp32" if args.accumulate_allreduce_grads_in_fp32 else "bf16")
        if args.bf16 and not args.use_megatron_fsdp else None,
        "training.global_batch_size": args.global_batch_size, "training.seq_len": args.seq_length,
        "training.precision": "nvfp4" if config.fp4 else "fp8" if config.fp8 else precision}


def effective_options() -> list[Change]:
    """Returns every switch and choice of the parser that changes a compared field of the first base."""
    before, found = resolve(BASES["gpt"]), []
    for action in PARSER._actions:
        values: list[Any] = [None] if action.nargs == 0 else [str(choice) for choice in action.choices or []]
        for flag, value in ((flag, value) for flag in action.option_strings for value in values):
            with contextlib.suppress(Exception, SystemExit):
                if resolve(changed(BASES["gpt"], flag, value)) != before:
                    found.append(("gpt", flag, value))
    return found


if __name__ == "__main__":
    os.environ["CUDA_DEVICE_MAX_CONNECTIONS"] = "1"
    import_megatron()
    arguments = import_module("megatron.training.arguments")
    vars(arguments)["_print_args"] = lambda *_: None
    PARSER = arguments.add_megatron_arguments(argparse.ArgumentParser(usage="", add_help=False, allow_abbrev=False))
    added = [(base, *pair) for base, text in ADDED.items() for pair in flags(text)] + effective_options()
    table = record("Megatron-LM core " + import_module("megatron.core").__version__, BASES, added, resolve)
    pathlib.Path(sys.argv[1]).write_text(table + "\n")
