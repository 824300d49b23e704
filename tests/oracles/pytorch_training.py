"""pytorch_training.py STEP: trains a Transformers model on GPUs, as the JSON file of a scenario's step describes it.

pytorch_oracle.py runs this script under `stepcast capture`.
"""
import contextlib
import gc
import pathlib
import sys
from typing import Any

import torch
from torch import nn
from torch.distributed.fsdp import MixedPrecisionPolicy
from torch.distributed.tensor.parallel import loss_parallel

import pytorch_parallel
import pytorch_transformers
from pytorch.pytorch_scenario import WRONG_MODEL, Json, Refused, describe_field, read_json, section, unknown_fields

STEPS = 6
# The fields that a scenario may set. The schedule has no effect without a pipeline.
KNOWN_FIELDS = {
    "plan": ("tp", "pp", "dp", "cp", "ep", "virtual_stages", "schedule", "micro_batch_size", "sequence_parallel",
             "zero_stage", "recompute", "reshard_root", "reshard_after_forward", "shard_group", "defer_grad_sync",
             "all_reduce_last_microbatch", "overlap_grad_reduce", "bucket_size"),
    "training": ("global_batch_size", "seq_len", "precision", "optimizer", "frozen", "master_weights", "adapters"),
    "traits": ("flash_attention", "grad_norm_clip", "fp32_grad_reduce", "foreach_optimizer", "vocab_divisor"),
}
# The fields of a step with few supported values. The first value is also that of an omitted field.
CHOICES: dict[tuple[str, str], tuple[Any, ...]] = {
    ("plan", "pp"): (1,), ("plan", "cp"): (1,), ("plan", "ep"): (1,), ("plan", "zero_stage"): (0, 3),
    ("training", "precision"): ("bf16",), ("training", "optimizer"): ("adamw", "adam"),
    ("traits", "flash_attention"): (True,),
}


def unsupported(scenario: Json, step: Json) -> list[str]:
    """Returns an error message for each field of a scenario that this script cannot honor."""
    errors = pytorch_transformers.unsupported(step)
    for name, known in KNOWN_FIELDS.items():
        # Many of these fields are on by default, so `false` is no more neutral than any other value.
        errors += [f"{describe_field(name, key, value)} is not supported in PyTorch here; remove it"
                   for key, value in section(scenario, name).items() if key not in (*known, "comment")]
    errors += unknown_fields("training.frozen", step["training"].get("frozen", {}), ("embedding", "layers"))
    errors += unknown_fields("training.adapters", step["training"].get("adapters", {}),
                             ("rank", "alpha", "targets", "dropout", "dtype", "also_trained"))
    errors += [f"{describe_field(name, key, step[name][key])} is not supported; use {' or '.join(map(str, values))}"
               for (name, key), values in CHOICES.items() if step[name].get(key, values[0]) not in values]
    return errors + unsupported_combinations(step)


def unsupported_combinations(step: Json) -> list[str]:
    plan, kind = step["plan"], pytorch_transformers.architecture(step["model"])
    tp, errors = plan["tp"], []
    if tp > 1 and not plan["sequence_parallel"]:
        errors.append(f"plan.tp = {tp} without sequence parallelism is not supported; set plan.sequence_parallel")
    if tp > 1 and plan["dp"] > 1 and plan["zero_stage"] != 3:
        errors.append(f"plan.tp = {tp} with DDP is not supported; set plan.zero_stage = 3")
    if tp > 1 and kind not in ("llama", "qwen2", "qwen3"):
        errors.append(f"plan.tp = {tp} is not supported for {kind}, only for llama, qwen2 and qwen3; use tp = 1")
    if "adapters" in step["training"] and (tp > 1 or step["model"].get("num_experts")):
        errors.append("training.adapters is not supported with plan.tp or experts, which PEFT does not adapt")
    if pytorch_parallel.bucket_bytes(plan) is None:
        errors.append(f"plan.bucket_size = {plan['bucket_size']} is not supported; use one of "
                      + ", ".join(pytorch_parallel.BYTE_UNITS))
    if step["model"]["num_kv_heads"] % tp:
        errors.append(f"plan.tp = {tp} is not supported unless it divides model.num_kv_heads; use a smaller tp")
    if step["model"].get("num_experts") and uses_autocast(step):
        errors.append("MoE with autocast is not supported, because grouped GEMMs need bf16 weights; set "
                      "plan.zero_stage = 3 or training.master_weights = false")
    return errors


def has_master_weights(step: Json) -> bool:
    return bool(step["training"].get("master_weights", True))


def uses_autocast(step: Json) -> bool:
    """Returns whether autocast makes the bf16 weights. Under FSDP2 the all-gathers make them."""
    return has_master_weights(step) and step["plan"]["zero_stage"] != 3


def check_parameter_count(step: Json) -> None:
    sizes = step["model"]
    with torch.device("meta"):
        model = pytorch_transformers.build(step, torch.float32)
    padding = (step["padded_vocab_size"] - sizes["vocab_size"]) * sizes["hidden_size"]
    parameters = sum(weight.numel() for weight in model.parameters()) - padding * (1 if sizes["tied_embeddings"] else 2)
    if parameters != step["parameters"]:
        raise Refused(WRONG_MODEL, f"the Transformers model has {parameters} parameters, but stepcast counts "
                                   f"{step['parameters']}; please report this scenario")


def build_parallel_model(step: Json) -> nn.Module:
    """Returns the model on the GPU, with its adapters, tensor parallelism, and FSDP2 or DDP."""
    plan, has_adapters = step["plan"], "adapters" in step["training"]
    in_fp32 = has_master_weights(step) and not has_adapters
    with torch.device("cuda"):
        model = pytorch_transformers.build(step, torch.float32 if in_fp32 else torch.bfloat16)
    if has_adapters:
        pytorch_transformers.add_adapters(model, step)
    data_mesh, tensor_mesh = pytorch_parallel.start_meshes(plan)
    if plan["tp"] > 1:
        pytorch_parallel.apply_tensor_parallelism(model, tensor_mesh)
    if plan["zero_stage"] == 3:
        reduces_in_fp32 = has_master_weights(step) and step["traits"].get("fp32_grad_reduce", True)
        policy = MixedPrecisionPolicy(torch.bfloat16, torch.float32 if reduces_in_fp32 else torch.bfloat16)
        pytorch_parallel.apply_fsdp(model, data_mesh, plan, policy)
    elif plan["dp"] > 1:
        return pytorch_parallel.apply_ddp(model, plan)
    return model


def compute_loss(model: nn.Module, tokens: torch.Tensor, step: Json) -> torch.Tensor:
    with torch.autocast("cuda", torch.bfloat16, enabled=uses_autocast(step)):
        if step["plan"]["tp"] == 1:
            return model(input_ids=tokens, labels=tokens).loss
        # Transformers would derive the positions from the rank's slice of the sequence.
        positions = torch.arange(tokens.shape[1], device="cuda").unsqueeze(0)
        logits = model(input_ids=tokens, position_ids=positions).logits
        return nn.functional.cross_entropy(logits.flatten(0, 1).float(), tokens.flatten())


def set_gradient_sync(model: nn.Module, plan: Json, is_last: bool) -> None:
    """Selects the gradient reductions of the next microbatch."""
    if plan["zero_stage"] == 3:
        model.set_requires_gradient_sync(is_last or not plan.get("defer_grad_sync"))
        if plan.get("all_reduce_last_microbatch"):
            model.set_requires_all_reduce(is_last)
    elif plan["dp"] > 1:
        model.require_backward_grad_sync = is_last  # the flag behind DDP's no_sync()


def train(model: nn.Module, optimizer: torch.optim.Optimizer, tokens: torch.Tensor, step: Json) -> None:
    """Runs the microbatches, the gradient clipping and the update."""
    plan = step["plan"]
    microbatches = step["training"]["global_batch_size"] // (plan["dp"] * plan["micro_batch_size"])
    for number in range(1, microbatches + 1):
        set_gradient_sync(model, plan, number == microbatches)
        with loss_parallel() if plan["tp"] > 1 else contextlib.nullcontext():
            loss = compute_loss(model, tokens, step)
            loss.backward()
    if step["traits"]["grad_norm_clip"]:
        nn.utils.clip_grad_norm_(optimizer.param_groups[0]["params"], 1.0, foreach=True)
    optimizer.step()
    optimizer.zero_grad()


def main(step: Json) -> None:
    model, foreach = build_parallel_model(step), step["traits"].get("foreach_optimizer", False)
    # Adam allocates the same tensors as AdamW.
    optimizer = torch.optim.AdamW([weight for weight in model.parameters() if weight.requires_grad], foreach=foreach,
                                  fused=not foreach)
    tokens = torch.zeros(step["plan"]["micro_batch_size"], step["training"]["seq_len"], dtype=torch.int64).cuda()
    gc.disable()  # The figures must not depend on when the cycle collector runs.
    for _ in range(STEPS):
        gc.collect()
        train(model, optimizer, tokens, step)


if __name__ == "__main__":
    main(read_json(pathlib.Path(sys.argv[1])))
