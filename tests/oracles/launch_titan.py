"""Runs torchtitan, its release or its main branch, until its Trainer is built and has masked the first batch."""
import logging
import os
import sys
from importlib import import_module
from typing import Any

import torch
from torch.distributed.algorithms._checkpoint.checkpoint_wrapper import CheckpointWrapper

import launch_stand_ins
from launch_worker import Json, Started, serve
from megatron_on_cpu import Idle, returning

IS_MAIN = os.path.exists("torchtitan/trainer.py")
BUILT: Json = {}


class Documents(list[Json]):
    """Stands in for every data set, with documents about as short as C4's."""

    def __init__(self, *_: Any, **__: Any) -> None:
        super().__init__([{"text": "the " * 500}] * 100_000)

    def skip(self, _: int) -> Any:
        return self


def replace_in_titan(**replacements: Any) -> None:
    for name, module in list(sys.modules.items()):
        if name.startswith("torchtitan."):
            vars(module).update({key: value for key, value in replacements.items() if key in vars(module)})


def attention_span(trainer: Any) -> int:
    """Returns how many tokens the first microbatch's last token attends to. On main, its sequences are in one row."""
    tokens, *_, options = trainer.post_dataloading_process(*next(iter(trainer.dataloader)))
    keys, mask = torch.arange(tokens.shape[-1]), options.get("attention_masks")
    if mask is None:
        return len(keys)
    return int(mask(keys[0], keys[0], keys[-1], keys).sum() if callable(mask) else mask.max_k)


def recomputation(config: Any, modules: list[Any]) -> str:
    if not any(isinstance(module, CheckpointWrapper) for module in modules):
        return "none"
    if IS_MAIN:
        return {"FullAC.Config": "full", "SelectiveAC.Config": "by_operator"}[type(config).__qualname__]
    option = config.selective_ac_option
    return "full" if config.mode == "full" else "by_operator" if option == "op" else f"every {option}"


def observe(trainer: Any) -> None:
    config, dims = trainer.config if IS_MAIN else trainer.job_config, trainer.parallel_dims
    modules = [module for part in trainer.model_parts for module in part.modules()]
    if IS_MAIN:
        seq_len = config.training.max_context_length
        microbatch = config.training.num_tokens_per_microbatch_per_dp_rank / seq_len
        local_batch = microbatch * trainer.num_pp_microbatches
    else:
        seq_len, local_batch = config.training.seq_len, config.training.local_batch_size
        microbatch = config.parallelism.pipeline_parallel_microbatch_size if dims.pp > 1 else local_batch
    settings = {"plan.recompute": recomputation(config.activation_checkpoint, modules)}
    classes = {f"{base.__module__}.{base.__name__}" for module in modules
               for owner in (module, getattr(module, "token_dispatcher", None)) for base in type(owner).__mro__}
    packages = [package for package, marks in {"torchao": ["torchao."], "DeepEP": ["DeepEP", "HybridEP"]}.items()
                if any(mark in name for mark in marks for name in classes)]
    if "torchao" not in packages and config.training.mixed_precision_param == "bfloat16":
        settings["training.precision"] = "bf16"
    if "DeepEP" not in packages:
        settings["plan.dispatcher"] = "all_to_all"
    elif not IS_MAIN:
        import_module("torchtitan.distributed.deepep.deepep").get_buffer(dims.get_mesh("ep").get_group(), 0)
    dp = dims.dp_replicate * dims.dp_shard
    raise Started({
        "figures": {**BUILT, "tp": dims.tp, "pp": dims.pp, "cp": dims.cp, "ep": dims.ep, "dp": dp, "seq_len": seq_len,
                    "virtual_stages": len(trainer.model_parts), "micro_batch_size": microbatch,
                    "global_batch_size": local_batch * dp * trainer.gradient_accumulation_steps,
                    "attention_span": attention_span(trainer)},
        "settings": settings, "packages": packages, "stack": "torchtitan"})


def record(method: Any) -> Any:
    """Replaces PyTorch's decorator of the Trainer's methods, which also works where the Trainer is in __main__."""
    return observe if method.__name__ == "train" else method


def count_parameters(*args: Any, **kwargs: Any) -> tuple[int, int]:
    """Replaces torchtitan's count of parameters and FLOPs, which sees the model before it is split into stages."""
    model, = (value for value in (*args, *kwargs.values()) if isinstance(value, torch.nn.Module))
    BUILT["parameters"] = sum(weight.numel() for weight in model.parameters())
    return BUILT["parameters"], 1


def stay_on_meta(model: Any, **_: Any) -> Any:
    model.init_weights = Idle
    return model


def fake_data_packages() -> None:
    vars(import_module("datasets")).update(Dataset=Documents, load_dataset=Documents)
    vars(import_module("datasets.distributed")).update(split_dataset_by_node=lambda dataset, *_, **__: dataset)
    vars(import_module("torchdata.stateful_dataloader")).update(StatefulDataLoader=torch.utils.data.DataLoader)
    if IS_MAIN:
        epy = import_module("etils").epy
        epy.lazy_imports, epy.is_namedtuple = Idle, returning(False)
        epy.zip_dict = lambda *tables: [(key, tuple(table[key] for table in tables)) for key in tables[0]]
        shuffle = import_module("grain._src.python.dataset.transformations.shuffle")
        shuffle.ShuffleMapDataset._shuffled_index = lambda _, index: index


if __name__ == "__main__":
    logging.disable(logging.WARNING)
    # torchao must find that Triton is absent before the placeholders exist.
    import_module("torchao.float8")
    vars(import_module("torch.distributed._symmetric_memory")).update(enable_symm_mem_for_group=Idle)
    launch_stand_ins.fake_gpu()
    launch_stand_ins.Packages(
        "triton deep_ep_cpp datasets torchdata torch_checkpointing torch.utils.tensorboard fla PIL torchvision pyarrow "
        "requests etils array_record portpicker grain.proto grain._src.python.experimental.index_shuffle.python",
        triton="3.5.0")
    launch_stand_ins.fake_deep_ep()
    fake_data_packages()
    vars(import_module("torch.distributed.elastic.multiprocessing.errors")).update(record=record)
    torch.nn.Module.to_empty = stay_on_meta
    for imported in ("train", "models.llama3", "models.qwen3", "models.deepseek_v3"):
        import_module(f"torchtitan.{imported}")
    replace_in_titan(device_type="cpu", device_module=torch.cuda, set_determinism=Idle, init_structured_logger=Idle,
                     get_dense_model_nparams_and_flops=count_parameters,
                     get_moe_model_nparams_and_flops=count_parameters)
    # A mask stays a function of two positions, and the batch is not sharded.
    replace_in_titan(create_attention_mask=lambda mask_mod, *_, **__: mask_mod,
                     prepare_context_parallel_input=lambda *batch: batch[:3],
                     annotate_input_spmd_types=lambda _, *batch: batch)
    # The parser's default argument is the command line at the time of its import.
    manager = import_module("torchtitan.config").ConfigManager
    manager.parse_args = lambda self, parse=manager.parse_args: parse(self, sys.argv[1:])
    logging.disable(logging.NOTSET)
    serve()
