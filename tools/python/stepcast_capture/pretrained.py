"""Builds pretrained models from their configurations, so that a capture downloads and loads no weights."""
from __future__ import annotations

import contextlib
import copy
import inspect
import re
from typing import Any

import torch

from stepcast_capture.call_site import source_line
from stepcast_capture.patching import Call, after_import, replace, replaces, returning
from stepcast_capture.pretrained_arguments import DIFFUSERS, FILE_OPTIONS, TRANSFORMERS, refuse
from stepcast_capture.settings import UNSUPPORTED, fail

Options = dict[str, Any]
SPREADING_MAPS = ("auto", "balanced", "balanced_low_0")  # the values of device_map that use every GPU
ONE_DEVICE = "give each rank one GPU, with DDP, FSDP or tp_plan, or capture with --gpus 1"
OLDEST_TRANSFORMERS = (4, 40)
NOTHING_LOADED: Options = {"missing_keys": [], "unexpected_keys": [], "mismatched_keys": [], "error_msgs": []}


def install() -> None:
    after_import("transformers.modeling_utils", _transformers_without_weights)
    after_import("diffusers.models.modeling_utils", _diffusers_without_weights)
    after_import("peft.utils.other", _keep_packed_weights)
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


def _taken(options: Options, names: str) -> Options:
    """Removes the options `names`, which spaces separate, and returns those that are set."""
    return {name: value for name in names.split() if (value := options.pop(name, None)) is not None}


def _file_options(options: Options) -> Options:
    place = {"token": options.pop("use_auth_token", None), **_taken(options, FILE_OPTIONS)}
    return {name: value for name, value in place.items() if value}


def _dtype_of(options: Options, of_config: Any, default: Any) -> Any:
    dtype = next(iter(_taken(options, "dtype torch_dtype").values()), default)
    dtype = dtype.get("") if isinstance(dtype, dict) else of_config if dtype == "auto" else dtype
    return getattr(torch, dtype) if isinstance(dtype, str) else dtype


def _device_of(model: Any, device_map: Any, max_memory: Any) -> Any:
    """Returns the one device that `device_map` selects, or None without a map. Refuses a map with several devices."""
    if isinstance(device_map, str) and device_map in (*SPREADING_MAPS, "sequential"):
        gpus = [key for key in max_memory or range(torch.cuda.device_count()) if isinstance(key, int)]
        if len(gpus) > 1 and device_map in SPREADING_MAPS:
            refuse(f"device_map=\"{device_map}\" over {len(gpus)} GPUs", ONE_DEVICE)
        if gpus and max_memory:
            from accelerate.utils import convert_file_size_to_int
            if sum(weight.nbytes for weight in model.parameters()) > convert_file_size_to_int(max_memory[gpus[0]]):
                refuse(f"a max_memory of {max_memory[gpus[0]]}, which spreads or offloads the model,", ONE_DEVICE)
        return torch.device("cuda" if gpus else "cpu")
    if device_map is None or device_map == {}:
        return None
    places = {f"cuda:{each}" if isinstance(each, int) else "cuda:0" if str(each) == "cuda" else str(each)
              for each in (device_map.values() if isinstance(device_map, dict) else [device_map])}
    if len(places) > 1 or "disk" in places:
        refuse(f"a device_map with {' and '.join(sorted(places))}", ONE_DEVICE)
    return torch.device(places.pop().partition(":")[0])


def _keep_in_fp32(model: Any, dtype: Any, is_quantized: bool) -> None:
    """Casts the weights that the model's class excludes from half precision, as loading them does."""
    if hasattr(model, "_get_dtype_plan"):
        plan = model._get_dtype_plan(dtype)
    else:
        names = [*((dtype == torch.float16 or is_quantized) and model._keep_in_fp32_modules or ()),
                 *(getattr(model, "_keep_in_fp32_modules_strict", None) or ())]
        plan = {rf"(^|\.){name}($|\.)": torch.float32 for name in names}
    for pattern, kept in plan.items():
        for name, weight in model.named_parameters():
            if re.search(pattern.replace("*", ".*"), name):
                weight.data = weight.data.to(kept)


def _quantization_of(options: Options) -> Any:
    """Removes the quantization_config from `options`, or the keywords such as load_in_8bit that abbreviate it."""
    given, bits = options.pop("quantization_config", None), _taken(options, "load_in_4bit load_in_8bit")
    if not any(bits.values()):
        return given
    if given is not None:
        raise ValueError("from_pretrained() takes either quantization_config, or load_in_4bit or load_in_8bit")
    from transformers import BitsAndBytesConfig
    return BitsAndBytesConfig(**bits, **_taken(options, " ".join(inspect.signature(BitsAndBytesConfig).parameters)))


def _quantize(model: Any, config: Any) -> None:
    """Replaces the model's linear layers with those of bitsandbytes, as Transformers does."""
    from transformers.pytorch_utils import Conv1D
    from transformers.quantizers import AutoHfQuantizer
    quantizer = AutoHfQuantizer.from_config(config, pre_quantized=False)
    config = model.config.quantization_config = quantizer.quantization_config
    if not getattr(config, "load_in_4bit", False) and not getattr(config, "load_in_8bit", False):
        fail(f"{source_line()}: of quantized weights, capture supports only those of bitsandbytes under "
             "Transformers; describe the job to `stepcast predict`", UNSUPPORTED)
    from bitsandbytes.nn import Linear4bit, Linear8bitLt
    skipped = config.llm_int8_skip_modules
    if hasattr(quantizer, "get_modules_to_not_convert"):
        kept = quantizer.get_modules_to_not_convert(model, skipped, model._keep_in_fp32_modules)
    else:
        from transformers.integrations import get_keys_to_not_convert
        kept = [*(get_keys_to_not_convert(model) if skipped is None else skipped), *(model._keep_in_fp32_modules or ())]
    for path, layer in list(model.named_modules()):
        if type(layer) in (torch.nn.Linear, Conv1D) and not any(f".{name}." in f".{path}." for name in kept):
            inputs, outputs = layer.weight.shape if type(layer) is Conv1D else layer.weight.shape[::-1]
            sizes = inputs, outputs, layer.bias is not None
            if config.load_in_8bit:
                quantized = Linear8bitLt(*sizes, config.llm_int8_has_fp16_weight, config.llm_int8_threshold)
            else:
                quantized = Linear4bit(*sizes, config.bnb_4bit_compute_dtype, config.bnb_4bit_use_double_quant,
                                       config.bnb_4bit_quant_type, config.bnb_4bit_quant_storage)
                quantized.quant_state.dtype = layer.weight.dtype
            model.set_submodule(path, quantized)
    torch.nn.Module.cuda(model)
    vars(model).update(is_quantized=True, quantization_method=config.quant_method, hf_quantizer=quantizer)
    quantizer.postprocess_model(model)


def _keep_packed_weights(module: Any) -> None:
    """Keeps PEFT from casting 4-bit weights that are stored as bf16. It knows them by a class that stand-ins lack."""
    @replaces(module, "prepare_model_for_kbit_training")
    def prepare(call: Call, model: Any) -> Any:
        unpacked = [weight for weight in model.parameters() if not hasattr(weight, "quant_state")]
        vars(model)["parameters"] = lambda: iter(unpacked)
        try:
            return call()
        finally:
            del vars(model)["parameters"]


def _distribution(cls: Any, options: Options, device_map: Any) -> tuple[Any, Any, Any]:
    """Returns the DistributedConfig, the device map and the device mesh, as Transformers derives them."""
    mesh, given = options.pop("device_mesh", None), _taken(options, "distributed_config tp_plan tp_size")
    if not given:
        return None, device_map, mesh
    if not hasattr(cls, "maybe_distribute_model"):
        refuse(f"{next(iter(given))} with this release of Transformers", "install Transformers 5.17")
    if "distributed_config" in given and len(given) > 1:
        raise ValueError("from_pretrained() takes either distributed_config, or tp_plan and tp_size")
    from transformers.distributed import DistributedConfig
    config, device_map, mesh = cls.prepare_distribute_model(
        given.get("distributed_config") or DistributedConfig(**given), device_mesh=mesh, device_map=device_map)
    return config, device_map, mesh


def _configuration(cls: Any, name: Any, given: Any, place: Options, options: Options) -> tuple[Any, Options]:
    """Returns the model's configuration, and the options that remain for its constructor."""
    if hasattr(given, "to_dict"):
        return copy.deepcopy(given), options
    # Fail for a folder without config.json, for which the configuration class would silently use its defaults.
    if not cls.config_class.get_config_dict(given or name, **place)[0]:
        fail(f"{source_line()}: {name} has no config.json for {cls.__name__}; add it")
    config, unused = cls.config_class.from_pretrained(given or name, return_unused_kwargs=True, **place, **options)
    return config, {key: value for key, value in unused.items() if key in options}


def _release_of_transformers() -> tuple[int, ...]:
    from transformers import __version__ as version
    release = tuple(map(int, version.split(".")[:2]))
    if release < OLDEST_TRANSFORMERS:
        refuse(f"Transformers {version}", "install {}.{} or later".format(*OLDEST_TRANSFORMERS))
    return release


def _dtype_option(config: Any, own: Options, is_quantized: bool, release: tuple[int, ...]) -> Options:
    """Returns the one keyword that gives _from_config() the dtype in which this release loads the model."""
    key = "dtype" if release >= (4, 56) else "torch_dtype"
    parts = [config, *filter(None, (getattr(config, name) for name in getattr(config, "sub_configs", ())))]
    # Without a dtype in the configuration, "auto" takes that of the stored weights. Qwen3-VL states it only for a part.
    stored = next(filter(None, (getattr(part, key, None) for part in parts)), None)
    if release >= (5, 0):
        return {key: _dtype_of(own, stored, "auto")}
    dtype = _dtype_of(own, stored, torch.float16 if is_quantized else None) or torch.get_default_dtype()
    # The parts of a multimodal model would otherwise get the dtypes of their own configurations.
    for part in parts if release >= (4, 49) else ():
        setattr(part, key, dtype)
    if is_quantized:
        config._pre_quantization_dtype = dtype  # Attention layers cast their inputs to it for FlashAttention.
    return {key: dtype}


def _transformers_without_weights(module: Any) -> None:
    original = module.PreTrainedModel.from_pretrained

    def from_pretrained(cls: Any, pretrained_model_name_or_path: Any, *model_args: Any, **options: Any) -> Any:
        name, options = pretrained_model_name_or_path, TRANSFORMERS.checked(original, options)
        release, place, quantization = _release_of_transformers(), _file_options(options), _quantization_of(options)
        own = _taken(options, "config dtype torch_dtype device_map max_memory generation_config "
                              "output_loading_info adapter_kwargs fusion_config use_flash_attention_2")
        if own.get("adapter_kwargs", {}).get("_adapter_model_path"):
            refuse(f"the adapter in {name}", "load the base model, and then the adapter with PEFT")
        distribution, device_map, mesh = _distribution(cls, options, own.get("device_map"))
        kernels = _taken(options, "attn_implementation experts_implementation allow_all_kernels")
        if own.get("use_flash_attention_2"):
            kernels["attn_implementation"] = "flash_attention_2"
        config, options = _configuration(cls, name, own.get("config"), place, options)
        config.name_or_path = str(name)
        if fusions := own.get("fusion_config") or getattr(config, "fusion_config", None):
            from transformers.fusion_mapping import register_fusion_patches
            config.fusion_config = fusions
            register_fusion_patches(cls, config, fusions)
        quantization = quantization or getattr(config, "quantization_config", None)
        dtype = _dtype_option(config, own, bool(quantization), release)
        options.update(zip(list(inspect.signature(cls.__init__).parameters)[2:], model_args))
        # In older releases, config._attn_implementation reads "eager" until the model has chosen, usually SDPA.
        kernels.setdefault("attn_implementation", getattr(config, "_attn_implementation_internal", None))
        model = cls._from_config(config, **dtype, **kernels, **options).eval()
        _keep_in_fp32(model, next(iter(dtype.values())), bool(quantization))
        if model.can_generate():  # Load the generation config too, since scripts read Whisper's language list from it.
            with contextlib.suppress(OSError):
                model.generation_config = copy.deepcopy(own.get("generation_config")) or \
                    type(model.generation_config).from_pretrained(name, **place)
        device = _device_of(model, device_map, own.get("max_memory"))
        if quantization:
            if distribution:
                refuse("quantization_config together with tp_plan or distributed_config", "remove one of them")
            _quantize(model, quantization)
        elif distribution:
            model = _distributed(model, distribution, mesh, device)
        elif device:
            model.to(device)
        return (model, copy.deepcopy(NOTHING_LOADED)) if own.get("output_loading_info") else model

    replace(module.PreTrainedModel, from_pretrained=classmethod(from_pretrained))


def _distributed(model: Any, distribution: Any, mesh: Any, device: Any) -> Any:
    """Shards `model` on the meta device, as Transformers does, so that the GPU never holds its unsharded weights."""
    if mesh is None:
        return model.to(device) if device else model
    buffers = dict(model.named_buffers(remove_duplicate=False))
    model = model.maybe_distribute_model(model.to("meta"), distribution, mesh).to_empty(device=device)
    for name, buffer in model.named_buffers():
        buffer.copy_(buffers[name])
    model.tie_weights()
    return model


def _diffusers_without_weights(module: Any) -> None:
    original = module.ModelMixin.from_pretrained

    def from_pretrained(cls: Any, pretrained_model_name_or_path: Any, **options: Any) -> Any:
        options = DIFFUSERS.checked(original, options)
        config = cls.load_config(pretrained_model_name_or_path, **_file_options(options))
        dtype, own = _dtype_of(options, None, None), _taken(options, "device_map max_memory output_loading_info")
        model = cls.from_config(config, **options).eval()  # The remaining options override the configuration.
        kept = getattr(model, "_keep_in_fp32_modules", None) or ()
        for name, tensor in (*model.named_parameters(), *model.named_buffers()) if dtype else ():
            if tensor.is_floating_point() and not any(part in kept for part in name.split(".")):
                tensor.data = tensor.data.to(dtype)
        if device := _device_of(model, own.get("device_map"), own.get("max_memory")):
            model.to(device)
        return (model, copy.deepcopy(NOTHING_LOADED)) if own.get("output_loading_info") else model

    replace(module.ModelMixin, from_pretrained=classmethod(from_pretrained))
