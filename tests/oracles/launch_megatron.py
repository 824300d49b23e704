"""Runs Megatron-LM's pretraining program with the Python code of Transformer Engine (TE), until the model is built."""
import contextlib
import enum
import os
import sys
from importlib import import_module
from typing import Any

import torch

import launch_stand_ins
from launch_worker import Json, Started, serve, start_rank
from megatron_on_cpu import Idle, replace_in_megatron, returning

# These attributes of the built modules turn on selective recomputation.
RECOMPUTED = {"checkpoint_core_attention": "core_attn", "recompute_input_layernorm": "layernorm",
              "recompute_pre_mlp_layernorm": "layernorm", "recompute_mlp": "mlp", "recompute_up_proj": "mla_up_proj",
              "activation_recompute": "moe_act", "moe_layer_recompute": "moe",
              "shared_experts_recompute": "shared_experts"}
PACKAGES = {"MambaMixer": ["mamba-ssm", "causal-conv1d"], "GatedDeltaNet": ["flash-linear-attention"]}


class KernelReached(Exception):
    """Ends a forward pass that has passed TE's checks."""


def reach_kernel(*_: Any, **__: Any) -> None:
    raise KernelReached


def import_transformer_engine() -> None:
    vars(import_module("transformer_engine_torch")).update(
        DType=enum.IntEnum("DType", "kByte kInt32 kFloat32 kFloat16 kBFloat16 kFloat8E4M3 kFloat8E5M2 kFloat4E2M1"),
        NVTE_Fused_Attn_Backend=enum.IntEnum("Backend", "NVTE_F16_arbitrary_seqlen NVTE_FP8 NVTE_No_Backend"),
        get_fused_attn_backend=returning(1), fused_attn_fwd=reach_kernel, get_cudnn_version=returning(92100),
        get_cublasLt_version=returning(130400), get_num_cublas_streams=returning(4),
        get_stream_priority_range=returning((0, 0)), ubuf_built_with_mpi=returning(False),
        device_supports_multicast=lambda: launch_stand_ins.NODE.has_multicast)
    vars(import_module("flash_attn.flash_attn_interface")).update(dict.fromkeys(
        ("flash_attn_func", "flash_attn_varlen_func", "_flash_attn_forward", "_flash_attn_varlen_forward"),
        reach_kernel))
    # With this variable TE loads no library. Its PyTorch package waits until the extension's loader is replaced.
    os.environ["NVTE_PROJECT_BUILDING"] = "1"
    sys.modules["transformer_engine.pytorch"] = None  # type: ignore[assignment]
    vars(import_module("transformer_engine.common")).update(load_framework_extension=Idle)
    del sys.modules["transformer_engine.pytorch"]
    import_module("transformer_engine.pytorch")


def run_attention(args: Any, modules: list[Any]) -> None:
    """Calls each kind of attention with a microbatch, so that TE selects a backend and checks context parallelism."""
    kinds = {module.window_size: module for module in modules if type(module).__name__ == "TEDotProductAttention"}
    tokens = args.seq_length // args.context_parallel_size, args.micro_batch_size
    for module in kinds.values():
        heads, groups = module.num_attention_heads // module.tp_size, module.num_gqa_groups_per_partition
        key, value = module.hidden_size_per_attention_head_k, module.hidden_size_per_attention_head_v
        inputs = [torch.empty(*tokens, *shape, dtype=args.params_dtype)
                  for shape in ((heads, key), (groups, key), (groups, value))]
        with contextlib.suppress(KernelReached):
            module(*inputs, None, import_module("megatron.core.transformer.enums").AttnMaskType.causal)


def count_parameters(args: Any, chunk: Any) -> int:
    """Returns the parameters of a virtual stage on all of its ranks, without the vocabulary's padding."""
    total = 0
    for name, weight in chunk.named_parameters():
        # Transformer Engine does not mark the weights that it creates on the meta device.
        owner, _, leaf = name.rpartition(".")
        mode = getattr(chunk.get_submodule(owner), "parallel_mode", None)
        is_split = getattr(weight, "tensor_model_parallel", False) or (leaf == "weight" and mode in ("column", "row"))
        if name.endswith(("word_embeddings.weight", "output_layer.weight")):
            total += 0 if getattr(weight, "shared", False) else args.vocab_size * weight.shape[1]
        elif ".experts." in name:
            total += weight.numel() * args.expert_model_parallel_size * args.expert_tensor_parallel_size
        else:
            total += weight.numel() * (args.tensor_model_parallel_size if is_split else 1)
    return total


def settings_of(args: Any, config: Any) -> Json:
    sharding = args.data_parallel_sharding_strategy if args.use_megatron_fsdp else ""
    if args.use_torch_fsdp2:
        sharding = "optim_grads_params"
    plan = {"zero_stage": {"optim_grads": 2, "optim_grads_params": 3}.get(sharding, +args.use_distributed_optimizer),
            "sequence_parallel": config.sequence_parallel, "ep_overlap": config.overlap_moe_expert_parallel_comm,
            "shared_expert_overlap": config.moe_shared_expert_overlap,
            "offload": "optimizer" if args.optimizer_cpu_offload else "none"}
    if not sharding:
        plan.update(overlap_grad_reduce=args.overlap_grad_reduce, overlap_param_gather=args.overlap_param_gather)
    if not config.tp_comm_overlap:
        plan["tp_overlap"] = "bulk" if config.tensor_model_parallel_size > 1 else "none"
    if config.recompute_granularity == "full":
        text = f"{'first' if config.recompute_method == 'block' else 'uniform'} {config.recompute_num_layers}"
        plan["recompute"] = "full" if text == "uniform 1" else text
    settings = {f"plan.{key}": value for key, value in plan.items()}
    if not config.fp8 and not config.fp4 and config.bf16:
        settings["training.precision"] = "bf16"
    return settings


def observe(chunks: list[Any], *_: Any, **__: Any) -> None:
    args, state = training.get_args(), import_module("megatron.core.parallel_state")
    chunks = training.unwrap_model(chunks)
    config, modules = chunks[0].config, [module for chunk in chunks for module in chunk.modules()]
    with import_module("megatron.core.fp8_utils").get_fp8_context(config):
        run_attention(args, modules)
    packages = {package for module in modules for package in PACKAGES.get(type(module).__name__, [])}
    if config.num_moe_experts and config.moe_token_dispatcher_type == "flex":
        packages.add("DeepEP")
        if config.moe_flex_dispatcher_backend == "deepep":
            import_module("megatron.core.transformer.moe.fused_a2a").get_buffer(
                state.get_expert_tensor_and_model_parallel_group(), 2 * args.hidden_size)
    dp = state.get_data_parallel_world_size()
    raise Started({
        "figures": {"parameters": sum(count_parameters(args, chunk) for chunk in chunks), "dp": dp,
                    "tp": config.tensor_model_parallel_size, "pp": config.pipeline_model_parallel_size,
                    "cp": config.context_parallel_size, "ep": config.expert_model_parallel_size,
                    "virtual_stages": len(chunks), "micro_batch_size": args.micro_batch_size,
                    "global_batch_size": training.get_num_microbatches() * args.micro_batch_size * dp,
                    "seq_len": args.seq_length},
        "recomputed": sorted({name for module in modules for flag, name in RECOMPUTED.items()
                              if vars(module).get(flag)}),
        "settings": settings_of(args, config), "packages": sorted(packages), "stack": "megatron-core"})


def start_stages(launch: Json) -> Json:
    """Starts the first rank of each pipeline stage, and merges the observations."""
    seen = start_rank(launch)
    if "error" in seen:
        return seen
    figures = seen["figures"]
    for stage in range(1, figures["pp"]):
        later = start_rank(launch, stage * figures["num_gpus"] // figures["pp"])
        if "error" in later:
            return later
        figures["parameters"] += later["figures"]["parameters"]
        seen["settings"].update(later["settings"])
        seen.update({key: sorted({*seen[key], *later[key]}) for key in ("recomputed", "packages")})
    seen["settings"].setdefault("plan.recompute", "+".join(seen.pop("recomputed")) or "none")
    return seen


def import_megatron() -> None:
    launch_stand_ins.fake_gpu()
    launch_stand_ins.Packages(
        "transformer_engine_torch transformer_engine.jax triton flash_attn deep_ep_cpp onnx onnxscript transformers "
        "fused_weight_gradient_mlp_cuda flash_attn_2_cuda fla mamba_ssm causal_conv1d",
        transformer_engine="2.17.1", triton="3.5.0", flash_attn="2.7.4", mamba_ssm="2.3.0", causal_conv1d="1.6.0")
    launch_stand_ins.fake_deep_ep()
    import_transformer_engine()
    import_module("pretrain_gpt")


if __name__ == "__main__":
    import_megatron()
    training = import_module("megatron.training.training")
    replace_in_megatron(_compile_dependencies=Idle, set_jit_fusion_options=Idle, _set_cuda_rng_state=Idle,
                        set_ideal_affinity_for_current_gpu=Idle, _ddp_wrap=observe)
    vars(import_module("transformer_engine.pytorch.distributed")).update(_lazy_init=Idle)
    torch.Tensor.is_cuda = True
    vars(import_module("transformer_engine.pytorch.utils"))["_get_device_compute_capability"].cache_clear()
    with launch_stand_ins.SkippedKernels():
        serve(start_stages)
