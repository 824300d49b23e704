"""Prints tests/frameworks/resolved/trainer.json: what `accelerate launch` and the Trainer make of TRL's YAML.

Keys below `launcher` form Accelerate's file. No process starts, and TRL's two defaults are applied here.
"""
import contextlib
import json
import os
import tempfile
from types import SimpleNamespace
from typing import Any
from unittest import mock

import accelerate
import torch
import transformers
from accelerate.commands import launch

from one_key_changes import REMOVED, UNLISTED, Json, nested, record

GPUS = 8
FSDP, ACCUMULATION = "launcher.fsdp_config.fsdp_", "accelerator_config.gradient_accumulation_kwargs."
COMMON = {"per_device_train_batch_size": 2, "bf16": True, "gradient_checkpointing": False}
LAUNCHER = {"launcher.distributed_type": "FSDP", "launcher.num_processes": GPUS,
            FSDP + "auto_wrap_policy": "TRANSFORMER_BASED_WRAP"}
BASES = {
    "ddp": {**COMMON, "gradient_accumulation_steps": 4, "optim": "sgd"},
    "fp32": {**COMMON, "bf16": False},
    "tf32": {**COMMON, "bf16": False, "tf32": True, "launcher.distributed_type": "MULTI_GPU",
             "launcher.num_processes": GPUS},
    "fsdp": {**COMMON, "fsdp": True, "fsdp_config.activation_checkpointing": True},
    "words": {**COMMON, "fsdp": "shard_grad_op offload", "fsdp_config.version": 2},
    "fsdp1": {**COMMON, "fsdp": "full_shard auto_wrap", "fsdp_config.version": 1},
    "launched2": {**COMMON, **LAUNCHER, FSDP + "version": 2, FSDP + "reshard_after_forward": True},
    "launched1": {**COMMON, **LAUNCHER, FSDP + "version": 1, FSDP + "offload_params": True},
}
STRATEGIES = ["SHARD_GRAD_OP", "NO_SHARD", UNLISTED]
ADDED: dict[str, dict[str, list[Any]]] = {
    "ddp": {"fsdp": [True, False, "", [], "full_shard", "auto_wrap", "offload", ["shard_grad_op"], UNLISTED],
            "fsdp_config.reshard_after_forward": [True], "fsdp_config.activation_checkpointing": [True],
            "fsdp_config.min_num_params": [0], "fp16": [True, False, None], "deepspeed": [None, ""],
            "optim": ["adamw_torch", "adafactor", "adamw_8bit", "", UNLISTED], "torch_compile": [True, None],
            "torch_compile_backend": ["inductor", "eager", "aot_eager", "no", None, UNLISTED],
            "torch_compile_mode": ["default", None], "gradient_checkpointing": [True, 1, 0, None],
            "gradient_checkpointing_kwargs.use_reentrant": [True], "tf32": [True, False]},
    "fp32": {"fp16": [True], "tf32": [True, False, None], "torch_compile": [True], "bf16_full_eval": [True],
             "torch_compile_mode": ["default"], ACCUMULATION + "num_steps": [3],
             "accelerator_config": ['{"gradient_accumulation_kwargs": {"num_steps": 2}}']},
    "tf32": {"launcher.mixed_precision": ["bf16", "fp16", "no", None, UNLISTED], FSDP + "version": [2],
             "launcher.dynamo_config.dynamo_backend": ["INDUCTOR", "NO", "EAGER", UNLISTED],
             "launcher.deepspeed_config.gradient_accumulation_steps": [4],
             "launcher.deepspeed_config.zero_stage": [3]},
    "fsdp": {"fsdp": [False], "fsdp_config.reshard_after_forward": [False, "false", 0, 1, UNLISTED],
             "fsdp_config.fsdp_reshard_after_forward": [False], "fsdp_config.sharding_strategy": STRATEGIES[:2],
             "fsdp_config.cpu_offload": [True, None], "fsdp_config.offload_params": [True],
             "fsdp_config.fsdp_offload_params": [True], "fsdp_config.version": [1, "2", UNLISTED],
             "fsdp_config.auto_wrap_policy": ["NO_WRAP", "SIZE_BASED_WRAP", UNLISTED]},
    "words": {"fsdp_config.cpu_offload": [False], "fsdp_config.reshard_after_forward": [True]},
    "fsdp1": {"fsdp": ["full_shard", "shard_grad_op auto_wrap", "no_shard"],
              "fsdp_config.reshard_after_forward": STRATEGIES, "fsdp_config.sharding_strategy": STRATEGIES[:1]},
    "launched2": {FSDP + "sharding_strategy": STRATEGIES[:2], FSDP + "reshard_after_forward": [False, UNLISTED],
                  FSDP + "auto_wrap_policy": ["NO_WRAP", UNLISTED], FSDP + "cpu_offload": [True],
                  FSDP + "offload_params": [True], "launcher.fsdp_config.offload_params": [True],
                  FSDP + "activation_checkpointing": [True], "fsdp_config.reshard_after_forward": [False],
                  "fsdp_config.activation_checkpointing": [True]},
    "launched1": {FSDP + "sharding_strategy": [*STRATEGIES, 2], FSDP + "auto_wrap_policy": [REMOVED, None],
                  FSDP + "reshard_after_forward": [*STRATEGIES[:2], False], "fsdp": [True, "full_shard"],
                  "fsdp_config.min_num_params": [0]},
}


def launcher_variables(settings: Json) -> dict[str, str]:
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        print(json.dumps(settings), file=file, flush=True)
        arguments = launch.launch_command_parser().parse_args(["--config_file", file.name, "sft.py"])
        variables = launch.prepare_multi_gpu_env(launch._validate_launch_command(arguments)[0])
    return {name: value for name, value in variables.items() if name.startswith(("ACCELERATE_", "FSDP_"))}


def accelerator(fsdp_plugin: Any = None, dynamo_plugin: Any = None, **_: Any) -> Any:
    """Stands in for the Accelerator, which builds the plugins that it is not given from the environment."""
    if fsdp_plugin is None and os.environ.get("ACCELERATE_USE_FSDP") == "true":
        fsdp_plugin = accelerate.FullyShardedDataParallelPlugin()
    return mock.Mock(state=SimpleNamespace(fsdp_plugin=fsdp_plugin),
                     backend=(dynamo_plugin or accelerate.utils.TorchDynamoPlugin()).backend)


def sharding_fields(plugin: Any) -> Json:
    if plugin is None:
        strategy = "NO_SHARD"
    elif plugin.fsdp_version == 2:
        strategy = "FULL_SHARD" if plugin.reshard_after_forward else "SHARD_GRAD_OP"
    else:
        strategy = (plugin.sharding_strategy or plugin.reshard_after_forward).name
    if strategy == "NO_SHARD":
        return {"plan.zero_stage": 0, "plan.reshard_after_forward": None, "plan.offload": None}
    offloads = getattr(plugin.cpu_offload, "offload_params", type(plugin.cpu_offload).__name__ == "CPUOffloadPolicy")
    return {"plan.zero_stage": 3, "plan.offload": "weights" if offloads else "none",
            "plan.reshard_after_forward": strategy == "FULL_SHARD" and plugin.auto_wrap_policy is not None}


def resolve(keys: Json) -> Json:
    settings = {"gradient_checkpointing": True, **nested(keys)}
    if settings.get("bf16") is None:
        settings["bf16"] = not settings.get("fp16")
    with mock.patch.dict(os.environ), mock.patch("transformers.training_args.enable_tf32") as tf32:
        if "launcher" in settings:
            os.environ.update(launcher_variables(settings.pop("launcher")))
        trainer = object.__new__(transformers.Trainer)
        trainer.model = torch.nn.Identity()
        args = trainer.args = transformers.TrainingArguments(**settings)
        trainer.create_accelerator_and_postprocess()
    plugin = trainer.accelerator.state.fsdp_plugin
    unmixed = "tf32" if tf32.call_args == mock.call(True) else "fp32"
    checkpoints = args.gradient_checkpointing or (plugin and plugin.activation_checkpointing)
    return {**sharding_fields(plugin), "plan.micro_batch_size": args.per_device_train_batch_size,
            "plan.recompute": "full" if checkpoints else "none",
            "training.global_batch_size": GPUS * args.per_device_train_batch_size * args.gradient_accumulation_steps,
            "training.precision": unmixed if args.mixed_precision == "no" else args.mixed_precision,
            "training.optimizer": "adam_8bit" if "8bit" in args.optim.value else args.optim.value.split("_")[0],
            "stack.compile": trainer.accelerator.backend == "INDUCTOR"}


def main() -> None:
    answers = {"transformers.training_args.is_torch_bf16_gpu_available": True,
               "transformers.training_args.is_torch_tf32_available": True,
               "accelerate.utils.launch.is_port_in_use": False, "accelerate.commands.launch.is_bf16_available": True,
               "accelerate.utils.dataclasses.is_cuda_available": True, "torch.cuda.current_device": 0}
    with contextlib.ExitStack() as patches:
        for name, answer in answers.items():
            patches.enter_context(mock.patch(name, return_value=answer))
        patches.enter_context(mock.patch("transformers.trainer.Accelerator", accelerator))
        added = [(base, key, value) for base, keys in ADDED.items() for key in keys for value in keys[key]]
        versions = f"Transformers {transformers.__version__}, Accelerate {accelerate.__version__}"
        print(record(versions, BASES, added, resolve))


if __name__ == "__main__":
    main()
