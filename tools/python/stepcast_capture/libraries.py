"""Patches libraries that would load pretrained weights, or launch kernels that bypass PyTorch's dispatcher."""
from __future__ import annotations

import contextlib
from typing import Any

import torch

from stepcast_capture.call_site import source_line
from stepcast_capture.dispatch import FakeGpu
from stepcast_capture.patching import Call, after_import, replace, replace_if_present, replaces, returning
from stepcast_capture.settings import UNSUPPORTED, fail

FILE_OPTIONS = ("subfolder", "revision", "cache_dir", "token", "local_files_only")


def install(gpu: FakeGpu) -> None:
    after_import("transformers.utils.import_utils",
                 lambda module: replace_if_present(module, is_fake_tensor=returning(False)))
    _unfuse_recurrent_layers(gpu)
    _synchronize_batch_norms(gpu)
    _scatter_to_one_gpu()
    # Disable the inference fast path of nn.Transformer, which needs nested tensors and hides its GEMMs inside a single
    # operator.
    torch.backends.mha.set_fastpath_enabled(False)
    after_import("triton.runtime", lambda module: _record_triton_launches(gpu, module))
    after_import("triton.backends.nvidia.driver", _describe_gpu_to_triton)


def skip_downloads() -> None:
    """Skips the download of pretrained weights, so that models keep their random initialization."""
    after_import("transformers.modeling_utils", _transformers_without_weights)
    after_import("diffusers.models.modeling_utils", _diffusers_without_weights)
    after_import("timm.models._builder", lambda module: replace(module, load_pretrained=returning(None)))

    @replaces(torch.nn.Module, "load_state_dict")
    def load_unless_skipped(call: Call, state_dict: Any) -> Any:
        if isinstance(state_dict, _SkippedWeights):
            return torch.nn.modules.module._IncompatibleKeys([], [])
        return call()

    replace(torch.hub, load_state_dict_from_url=returning(_SkippedWeights()))


class _SkippedWeights(dict[str, Any]):
    def __missing__(self, key: str) -> Any:
        return self  # Accept any key, since some checkpoints nest their weights under one such as "model".


def _quantize(model: Any, config: Any) -> None:
    """Replaces the model's linear layers with bitsandbytes' Linear4bit, as Transformers does for load_in_4bit."""
    from transformers.pytorch_utils import Conv1D
    from transformers.quantizers import AutoHfQuantizer
    quantizer = AutoHfQuantizer.from_config(config, pre_quantized=False)
    config = quantizer.quantization_config
    if not getattr(config, "load_in_4bit", False):
        _refuse_quantization()
    from bitsandbytes.nn import Linear4bit
    kept = quantizer.get_modules_to_not_convert(model, config.llm_int8_skip_modules, model._keep_in_fp32_modules)
    for path, layer in list(model.named_modules()):
        if type(layer) in (torch.nn.Linear, Conv1D) and not any(f".{name}." in f".{path}." for name in kept):
            inputs, outputs = layer.weight.shape if type(layer) is Conv1D else layer.weight.shape[::-1]
            model.set_submodule(path, Linear4bit(
                inputs, outputs, layer.bias is not None, config.bnb_4bit_compute_dtype,
                config.bnb_4bit_use_double_quant, config.bnb_4bit_quant_type, config.bnb_4bit_quant_storage))
    torch.nn.Module.cuda(model)
    vars(model).update(is_quantized=True, quantization_method=config.quant_method, hf_quantizer=quantizer)
    quantizer.postprocess_model(model)


def _refuse_quantization() -> None:
    fail(f"{source_line()}: of quantized weights, capture supports only the 4 bits of bitsandbytes under Transformers; "
         "describe the job to `stepcast predict`", UNSUPPORTED)


def _transformers_without_weights(module: Any) -> None:
    def from_pretrained(cls: Any, pretrained_model_name_or_path: Any, *args: Any, config: Any = None,
                        **options: Any) -> Any:
        name = pretrained_model_name_or_path
        dtype = options.pop("dtype", None) or options.pop("torch_dtype", None)
        attention, device_map = options.pop("attn_implementation", None), options.pop("device_map", None)
        quantization = options.pop("quantization_config", None)
        if options.get("load_in_4bit") or options.get("load_in_8bit"):
            fail(f"{source_line()}: pass load_in_4bit in a BitsAndBytesConfig, as quantization_config", UNSUPPORTED)
        if not isinstance(config, module.PreTrainedConfig if hasattr(module, "PreTrainedConfig")
                          else module.PretrainedConfig):
            # Fail for a folder without config.json, for which the configuration class would silently use its defaults.
            place = {key: options[key] for key in FILE_OPTIONS if options.get(key)}
            if not cls.config_class.get_config_dict(config or name, **place)[0]:
                fail(f"{source_line()}: {name} has no config.json for {cls.__name__}; add it")
            config = cls.config_class.from_pretrained(config or name, **options)
        # Since Transformers 5.0, dtype defaults to "auto". Only those versions have the class PreTrainedConfig.
        if dtype is None and hasattr(module, "PreTrainedConfig") or dtype == "auto":
            dtype = config.dtype
        config.name_or_path = str(name)
        model = cls._from_config(config, dtype=getattr(torch, dtype) if isinstance(dtype, str) else dtype,
                                 attn_implementation=attention or config._attn_implementation).eval()
        if model.can_generate():  # Load the generation config too, since scripts read Whisper's language list from it.
            with contextlib.suppress(OSError):
                model.generation_config = type(model.generation_config).from_pretrained(
                    name, **{key: options[key] for key in FILE_OPTIONS if options.get(key)})
        if quantization := quantization or getattr(config, "quantization_config", None):
            _quantize(model, quantization)
            return model
        return model.cuda() if device_map not in (None, "cpu") else model

    replace(module.PreTrainedModel, from_pretrained=classmethod(from_pretrained))


def _diffusers_without_weights(module: Any) -> None:
    def from_pretrained(cls: Any, pretrained_model_name_or_path: Any, **options: Any) -> Any:
        if options.get("quantization_config"):
            _refuse_quantization()
        config = cls.load_config(pretrained_model_name_or_path,
                                 **{key: options[key] for key in FILE_OPTIONS if options.get(key)})
        return cls.from_config(config).to(options.get("torch_dtype") or torch.float32).eval()

    replace(module.ModelMixin, from_pretrained=classmethod(from_pretrained))


def _unfuse_recurrent_layers(gpu: FakeGpu) -> None:
    """Runs recurrent layers without cuDNN, whose RNNs cannot run on fake tensors."""
    def without_cudnn(call: Call) -> Any:
        gpu.findings.warn("recurrent_without_cudnn",
                          "recurrent layers are captured with PyTorch's kernels for each time step; cuDNN's are faster")
        was_enabled, torch.backends.cudnn.enabled = torch.backends.cudnn.enabled, False
        result = call()
        torch.backends.cudnn.enabled = was_enabled
        return result

    replace(torch.nn.RNNBase, flatten_parameters=returning(None))
    for layer in (torch.nn.RNN, torch.nn.LSTM, torch.nn.GRU):
        replaces(layer, "forward")(without_cudnn)


def _synchronize_batch_norms(gpu: FakeGpu) -> None:
    @replaces(torch.nn.modules._functions.SyncBatchNorm, "forward")
    def with_samples_on_all_ranks(call: Call) -> Any:
        """Suppresses the warning about guessed values. SyncBatchNorm masks out ranks without samples; the capture
        assumes an all-true mask, which is correct because every rank has samples."""
        with gpu.findings.without_guesses():
            return call()


def _scatter_to_one_gpu() -> None:
    @replaces(torch.nn.parallel.comm, "scatter")
    def scatter(call: Call, tensor: Any, devices: Any) -> tuple[Any]:
        """Implements the scatter of nn.DataParallel's inputs for one GPU. CPU builds of PyTorch lack it."""
        if len(devices or ()) != 1:
            fail(f"{source_line()}: capture does not support nn.DataParallel on several GPUs; use "
                 "DistributedDataParallel, or give the script one GPU and capture with --gpus 1", UNSUPPORTED)
        return (tensor.cuda(),)

    @replaces(torch.nn.parallel.comm, "gather")
    def gather(call: Call, tensors: Any, dim: int, destination: Any) -> Any:
        return torch.cat(tensors, dim).to("cpu" if destination in (-1, "cpu") else "cuda")


def _describe_gpu_to_triton(driver: Any) -> None:
    """Gives Triton the fake GPU's properties, which Triton would otherwise read through a C module that needs the CUDA
    driver. The compute capability needs no patch, since Triton gets it from torch.cuda."""
    def properties(device: int) -> dict[str, int]:
        gpu = torch.cuda.get_device_properties(device)
        # The clock rates (in kHz) and the bus width are fixed at an H100's values. They are used only for performance
        # estimates.
        return {"max_shared_mem": gpu.shared_memory_per_block_optin, "max_num_regs": gpu.regs_per_multiprocessor,
                "multiprocessor_count": gpu.multi_processor_count, "warpSize": gpu.warp_size,
                "sm_clock_rate": 1_980_000, "mem_clock_rate": 2_619_000, "mem_bus_width": 5120}

    def without_compiling(self: Any) -> None:
        self.get_device_properties = properties

    replace(driver.CudaUtils, __init__=without_compiling)


def _record_triton_launches(gpu: FakeGpu, runtime: Any) -> None:
    def launch(kernel: Any, /, *args: Any, **kwargs: Any) -> None:
        name = getattr(kernel, "base_fn", kernel.fn).__name__
        tensors = [value for value in (*args, *kwargs.values()) if isinstance(value, torch.Tensor)]
        gpu.record(f"triton.{name}", tensors, [], {})

    for launcher in (runtime.JITFunction, runtime.Autotuner):
        replace(launcher, run=launch)
