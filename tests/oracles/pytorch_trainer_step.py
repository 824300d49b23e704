"""Records one step of the real Trainer, SFTTrainer or DPOTrainer, with fake weights and activations.

Token IDs, labels and masks stay real, because the trainers branch on their values.
"""
# mypy sees Debian's PyTorch 1.13, which lacks much of the API that this module uses.
# mypy: disable-error-code="arg-type, assignment, attr-defined, call-arg, operator"
import contextlib
import dataclasses
import gc
import os
import tempfile
from typing import Any, Iterator
from unittest import mock

import accelerate
import datasets
import peft
import tokenizers
import torch
import transformers
import trl
from torch import nn
from torch._subclasses.fake_tensor import FakeTensor, FakeTensorMode
from torch.distributed.tensor import DTensor
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils._pytree import tree_map_only
from transformers.initialization import no_init_weights

import pytorch_parallel
import pytorch_vision_trainer
from pytorch_recorder import Recorder, tensors_in
from pytorch.pytorch_scenario import Json
from pytorch_transformers import convert_parameters

aten = torch.ops.aten
PROMPT_TOKENS = 16


class FakeFloats(TorchDispatchMode):
    """Makes every floating-point tensor fake. A fake tensor that is read as a number gives 1, or False."""

    def __init__(self) -> None:
        super().__init__()
        self.fake = FakeTensorMode(allow_non_fake_inputs=True)

    def __torch_dispatch__(self, func: Any, types: Any, args: tuple[Any, ...] = (), kwargs: Json | None = None) -> Any:
        if DTensor in types:
            return NotImplemented
        kwargs = dict(kwargs or {})
        if kwargs.get("device") == torch.device("cpu", 0):  # Fake tensors take FSDP's cpu:0 for another device.
            kwargs["device"] = torch.device("cpu")
        if not any(isinstance(tensor, FakeTensor) for tensor in tensors_in((args, kwargs))):
            return tree_map_only(torch.Tensor, self._faked, func(*args, **kwargs))
        if func is aten._local_scalar_dense.default:
            return False if args[0].dtype == torch.bool else 1.0 if args[0].is_floating_point() else 1
        if func in (aten.index.Tensor, aten.index_put.default, aten.index_put_.default):
            args = (args[0], [index for mask in args[1] for index in self._positions(mask)], *args[2:])
        with self.fake:
            return func(*args, **kwargs)

    def _faked(self, tensor: torch.Tensor) -> torch.Tensor:
        if not tensor.is_floating_point() or tensor.is_meta or isinstance(tensor, FakeTensor):
            return tensor
        with self.fake:
            return torch.empty_strided(tensor.shape, tensor.stride(), dtype=tensor.dtype)

    @staticmethod
    def _positions(index: torch.Tensor | None) -> tuple[torch.Tensor | None, ...]:
        """Replaces a real mask by its positions, from which the shape of the result follows."""
        if index is not None and index.dtype == torch.bool and not isinstance(index, FakeTensor):
            return index.nonzero(as_tuple=True)
        return (index,)


def without_weights(cls: Any, folder: str, dtype: Any = "auto", attn_implementation: str | None = None,
                    config: Any = None, **_: Any) -> transformers.PreTrainedModel:
    """Stands for from_pretrained(), whose default dtype is that of the checkpoint's config.json."""
    config = config or transformers.AutoConfig.from_pretrained(folder, attn_implementation=attn_implementation)
    with no_init_weights():
        model = cls._from_config(config, dtype=config.dtype if dtype == "auto" else dtype)
    model.tie_weights()
    return model


@contextlib.contextmanager
def like_a_gpu() -> Iterator[None]:
    """Gives the CPU the tensors that a GPU allocates, and lets Accelerate use FSDP on it."""
    log_softmax, init_state = nn.functional.log_softmax, accelerate.state.AcceleratorState.__init__

    # Dropout saves a byte for each element on a GPU, but a tensor of the input's dtype on the CPU.
    def gpu_dropout(tensor: torch.Tensor, p: float, training: bool, *_: Any) -> torch.Tensor:
        return torch.native_dropout(tensor, p, True)[0] if training and p > 0 else tensor

    # CUDA's autocast computes it in fp32, and the CPU's does not.
    def gpu_log_softmax(tensor: torch.Tensor, dim: int) -> torch.Tensor:
        return log_softmax(tensor.float() if torch.is_autocast_enabled("cpu") else tensor, dim)

    # The same holds for layer norms, which vision towers have.
    def gpu_layer_norm(tensor: torch.Tensor, shape: Any, weight: Any, bias: Any, eps: float) -> torch.Tensor:
        if torch.is_autocast_enabled("cpu"):
            tensor, weight, bias = tree_map_only(torch.Tensor, torch.Tensor.float, (tensor, weight, bias))
        return torch.layer_norm(tensor, shape, weight, bias, eps)

    def init_with_fsdp(state: Any, *arguments: Any, fsdp_plugin: Any = None, **options: Any) -> None:
        init_state(state, *arguments, **options)
        if fsdp_plugin is not None:
            fsdp_plugin.set_mixed_precision(state.mixed_precision)
            state.distributed_type = accelerate.PartialState().distributed_type = accelerate.DistributedType.FSDP
            state.fsdp_plugin = fsdp_plugin

    with (mock.patch.object(nn.functional, "dropout", gpu_dropout),
          mock.patch.object(nn.functional, "log_softmax", gpu_log_softmax),
          mock.patch.object(nn.functional, "layer_norm", gpu_layer_norm),
          mock.patch.object(nn.Module, "_apply", convert_parameters),
          mock.patch.object(accelerate.Accelerator, "gather", lambda _, metric: metric),
          mock.patch.object(accelerate.state.AcceleratorState, "__init__", init_with_fsdp),
          mock.patch.object(transformers.PreTrainedModel, "from_pretrained", classmethod(without_weights))):
        yield


def make_tokenizer() -> transformers.PreTrainedTokenizerFast:
    words = tokenizers.Tokenizer(tokenizers.models.WordLevel({"<pad>": 0, "<eos>": 1, "a": 2}, unk_token="a"))
    words.pre_tokenizer = tokenizers.pre_tokenizers.WhitespaceSplit()
    return transformers.PreTrainedTokenizerFast(tokenizer_object=words, pad_token="<pad>", eos_token="<eos>")


def make_samples(kind: str, length: int, count: int) -> datasets.Dataset:
    """Returns samples that all reach the limit of `length` tokens."""
    sample: Json = {"input_ids": [2] * length, "labels": [2] * length}
    if kind == "dpo":
        sample = {"prompt": "a " * PROMPT_TOKENS, "chosen": "a " * length, "rejected": "a " * length}
    return datasets.Dataset.from_list([sample] * count)


def make_trainer(case: Json, folder: str) -> transformers.Trainer:
    """Builds the trainer as TRL's scripts sft.py and dpo.py do, or as a script for the plain Trainer does."""
    kind, settings = case["trainer"], dict(case["settings"])
    of_model = {field.name for field in dataclasses.fields(trl.ModelConfig)} & set(settings)
    model = trl.ModelConfig(**{key: settings.pop(key) for key in of_model})
    settings.update(output_dir=folder, use_cpu=True, max_steps=1, save_strategy="no", logging_strategy="no",
                    report_to="none", disable_tqdm=True)
    if "images" in case:
        return pytorch_vision_trainer.make_trainer(case, folder, model, settings)
    adapters = trl.get_peft_config(model)
    if kind == "trainer":
        length = settings.pop("max_length")
        arguments = transformers.TrainingArguments(**settings)
        loaded = transformers.AutoModelForCausalLM.from_pretrained(folder,
                                                                   attn_implementation=model.attn_implementation)
        return transformers.Trainer(peft.get_peft_model(loaded, adapters) if adapters else loaded, arguments,
                                    train_dataset=make_samples(kind, length, samples_of_step(arguments)))
    config, trainer = (trl.DPOConfig, trl.DPOTrainer) if kind == "dpo" else (trl.SFTConfig, trl.SFTTrainer)
    arguments = config(model_init_kwargs={"dtype": model.dtype, "attn_implementation": model.attn_implementation},
                       **settings)
    return trainer(folder, args=arguments, processing_class=make_tokenizer(), peft_config=adapters,
                   train_dataset=make_samples(kind, arguments.max_length, samples_of_step(arguments)))


def samples_of_step(arguments: transformers.TrainingArguments) -> int:
    return int(arguments.train_batch_size * arguments.gradient_accumulation_steps * arguments.world_size)


class RecordStep(transformers.TrainerCallback):
    """Allocates the optimizer's state, as an earlier step would have, and records the step."""

    def __init__(self, trainer: transformers.Trainer, recorder: Recorder) -> None:
        self._trainer, self._recorder = trainer, recorder

    def on_step_begin(self, *_: Any, **__: Any) -> None:
        trainer, recorder = self._trainer, self._recorder
        trained = [weight for weight in trainer.model.parameters() if weight.requires_grad]
        # Accelerate finds FSDP's shards for the optimizer by their addresses, which fake tensors lack.
        trainer.optimizer.param_groups[0]["params"], trainer.optimizer.param_groups[1]["params"] = trained, []
        for weight in trained:
            moments = {key: torch.zeros_like(weight) for key in ("exp_avg", "exp_avg_sq")}
            trainer.optimizer.state[weight] = {"step": torch.zeros(()), **moments}
            recorder.add_resident(moments.values(), "optimizer_state")
        model: Any
        for model in filter(None, (trainer.model, getattr(trainer, "ref_model", None))):
            recorder.add_resident([*model.parameters(), *model.buffers()], "parameters")
        backward = trainer.accelerator.backward

        def recorded_backward(*arguments: Any, **options: Any) -> None:
            recorder.phase = "backward"
            backward(*arguments, **options)
            recorder.end_backward()
            recorder.phase = "update" if trainer.accelerator.sync_gradients else "forward"

        trainer.accelerator.backward = recorded_backward
        recorder.phase = "forward"
        recorder.__enter__()

    def on_step_end(self, *_: Any, **__: Any) -> None:
        self._recorder.__exit__(None, None, None)


def record(case: Json, config: Json) -> Json:
    """Returns rank 0's figures for a case whose model has the config.json `config`. Call it once per process."""
    gc.disable()  # The figures must not depend on when the cycle collector runs.
    datasets.disable_progress_bars()
    transformers.logging.set_verbosity_error()
    ranks = case.get("gpus", 1)
    if ranks > 1:
        os.environ.update(WORLD_SIZE=str(ranks), LOCAL_WORLD_SIZE=str(ranks), RANK="0", LOCAL_RANK="0")
    recorder = Recorder(pytorch_parallel.Meshes({"dp": ranks, "tp": 1}).axes if ranks > 1 else {})
    with tempfile.TemporaryDirectory() as folder, like_a_gpu(), FakeFloats():
        transformers.AutoConfig.for_model(**config).save_pretrained(folder)
        trainer = make_trainer(case, folder)
        trainer.remove_callback(transformers.PrinterCallback)
        trainer.add_callback(RecordStep(trainer, recorder))
        trainer.train()
    summary = recorder.summary()
    return {"trainable_parameters": trainer.get_num_trainable_parameters(),
            **{key: summary[key] for key in ("peak_memory_bytes", "peak_at", "at_peak")}, "largest": recorder.largest()}


def versions() -> Json:
    return {library.__name__: library.__version__ for library in (torch, transformers, peft, accelerate, trl)}
