"""Capture stubs for the Liger kernels that Transformers' language models use: RMSNorm, RoPE, SwiGLU and fused linear
cross-entropy."""
from __future__ import annotations

import functools
import inspect
import sys
import types
from typing import Any

import torch

from stepcast_capture.patching import Call, replace, replace_if_present, replaces
from stepcast_capture.stand_in import ignore_option, launch

SUBMODULES = "transformers transformers.monkey_patch transformers.fused_linear_cross_entropy"
DISTRIBUTION = "liger-kernel"
__version__ = "0.8.0"
# The model types that this release patches, without the suffix of their text models, and their unusual defaults.
FAMILIES = """
    exaone4 falcon_h1 gemma gemma2 gemma3 gemma4 glm4 glm4v glm4v_moe gpt_oss granite hunyuan_v1_dense hunyuan_v1_moe
    internvl llama llama4 llava ministral mistral mixtral mllama nemotron olmo2 olmo3 paligemma phi3 pixtral qwen2
    qwen2_5_vl qwen2_vl qwen3 qwen3_5 qwen3_5_moe qwen3_moe qwen3_next qwen3_vl qwen3_vl_moe smollm3 smolvlm
""".split()
OTHER_DEFAULTS = {
    "granite": {"fused_linear_cross_entropy": False, "cross_entropy": True}, "qwen3_vl": {"swiglu": False},
    **{family: {"rope": False} for family in "gemma4 glm4 glm4v glm4v_moe qwen3_5 qwen3_5_moe qwen3_next".split()}}
Tensor = Any


class _Fused(torch.autograd.Function):
    """A stub for a fused Liger kernel whose result has the shape and dtype of its first input. Its backward kernel
    writes the gradients in place."""

    @staticmethod
    def forward(context: Any, name: str, *inputs: Tensor) -> Tensor:
        context.name, result = name, torch.empty_like(inputs[0])
        context.save_for_backward(*inputs)
        launch(f"liger.{name}", inputs, [result])
        return result

    @staticmethod
    def backward(context: Any, gradient: Tensor) -> tuple[Any, ...]:
        x, other = context.saved_tensors
        gradients = [x, other] if other.shape == x.shape else [gradient, torch.empty_like(other)]
        launch(f"liger.{context.name}_backward", [gradient, x, other], gradients)
        return None, *gradients


class _Rope(torch.autograd.Function):
    @staticmethod
    def forward(context: Any, q: Tensor, k: Tensor) -> tuple[Tensor, ...]:
        rotated = [each.transpose(1, 2).contiguous() for each in (q, k)]
        launch("liger.rope", rotated, rotated)
        return tuple(each.transpose(1, 2) for each in rotated)

    backward = forward


class _LinearCrossEntropy(torch.autograd.Function):
    """Liger's fused LM head and cross-entropy. It computes the logits in chunks of tokens, each about the size of the
    hidden states tensor, and already computes the gradients in the forward pass."""

    @staticmethod
    def forward(context: Any, hidden: Tensor, weight: Tensor, labels: Tensor, bias: Tensor, reduction: str,
                accum_dtype: Any) -> Tensor:
        chunks = -(-weight.shape[0] // weight.shape[1])
        rows = 1 << (-(-hidden.shape[0] // chunks) - 1).bit_length()
        of_hidden = torch.zeros_like(hidden)
        of_weight = torch.zeros_like(weight, dtype=accum_dtype) if weight.requires_grad else None
        of_bias = None if bias is None else torch.zeros_like(bias, dtype=accum_dtype)
        losses = hidden.new_zeros(hidden.shape[0], dtype=torch.float32)
        (labels != -100).sum().item()
        for part, part_gradient, part_losses in zip(*(each.split(rows) for each in (hidden, of_hidden, losses))):
            logits = part @ weight.t() if bias is None else part @ weight.t() + bias
            launch("liger.cross_entropy", [logits, logits.view(-1)], [logits, part_losses])
            part_gradient.copy_(logits @ weight)
            if of_weight is not None:
                of_weight += (logits.t() @ part).float()
            if of_bias is not None:
                of_bias += logits.sum(0)
        context.save_for_backward(of_hidden, None if of_weight is None else of_weight.to(weight.dtype), of_bias)
        return losses if reduction == "none" else losses.sum()

    @staticmethod
    def backward(context: Any, gradient: Tensor) -> tuple[Any, ...]:
        # Liger checks on the CPU whether the incoming gradient is 1. That read waits for the GPU, so record a
        # synchronization.
        torch.cuda.current_stream().synchronize()
        of_hidden, of_weight, of_bias = context.saved_tensors
        return of_hidden, of_weight, None, of_bias, None, None


class LigerFusedLinearCrossEntropyLoss(torch.nn.Module):
    def __init__(self, ce_weight: Tensor = None, ignore_index: int = -100, lse_square_scale: float = 0.0,
                 label_smoothing: float = 0.0, reduction: str = "mean", softcap: float | None = None,
                 return_z_loss: bool = False, accum_dtype: Any = None, use_token_scaling: bool = False,
                 return_token_accuracy: bool = False, return_predicted_tokens: bool = False) -> None:
        super().__init__()
        self.reduction, self.accum_dtype = reduction, accum_dtype
        self._extras = return_z_loss, return_token_accuracy, return_predicted_tokens

    def forward(self, lin_weight: Tensor, _input: Tensor, target: Tensor, bias: Tensor = None) -> Any:
        loss = _LinearCrossEntropy.apply(_input, lin_weight, target, bias, self.reduction, self.accum_dtype)
        if not any(self._extras):
            return loss
        z_loss, accuracy, tokens = (torch.empty_like(like) if is_on else None
                                    for like, is_on in zip((loss, loss, target), self._extras))
        return types.SimpleNamespace(loss=loss, z_loss=z_loss, token_accuracy=accuracy, predicted_tokens=tokens)


def _with_fused_loss(forward: Any, model: Any, labels: Tensor = None, skip_logits: bool | None = None,
                     **options: Any) -> Any:
    for option in ("return_token_accuracy", "use_token_scaling"):
        options.pop(option, None)
    shifted = options.pop("shift_labels", None)
    targets = labels if shifted is None else shifted
    if targets is None or not (model.training if skip_logits is None else skip_logits):
        return forward(model, labels=targets, **options)
    returns_tuple = options.pop("return_dict", None) is False
    model.lm_head.forward = lambda hidden: hidden
    output = forward(model, **options)
    del model.lm_head.forward
    loss = LigerFusedLinearCrossEntropyLoss().forward(model.lm_head.weight, output.logits.flatten(0, 1),
                                                      targets.flatten())
    if "aux_loss" in output:  # This is the load-balancing loss of an MoE model.
        loss = loss + model.config.get_text_config().router_aux_loss_coef * output.aux_loss
    fields = {"loss": loss, **output, "logits": None}
    return tuple(fields.values()) if returns_tuple else type(output)(**fields)


@functools.cache
def _fused_forward(kind: Any) -> Any:
    """Returns the replacement for the forward() of a class with an LM head."""
    original = kind.forward
    names = list(inspect.signature(original).parameters)[1:]
    return functools.wraps(original)(
        lambda model, *args, **options: _with_fused_loss(original, model, **dict(zip(names, args)), **options))


def _family_of(model: Any) -> str:
    model_type: str = getattr(getattr(model, "config", None), "model_type", "")
    return model_type.partition("_text")[0]


def _patch(model: Any, family: str, options: dict[str, Any], patches_class: bool = False) -> None:
    switches = {"rope": True, "rms_norm": True, "fused_linear_cross_entropy": True, **OTHER_DEFAULTS.get(family, {}),
                **options}
    ignore_option("Liger's cross_entropy", switches.get("cross_entropy"))
    fuses_mlp = switches.get("swiglu", True) and switches.get("geglu", True)
    for module in model.modules():
        if switches["rms_norm"] and type(module).__name__.endswith("RMSNorm") and hasattr(module, "weight"):
            module.forward = types.MethodType(lambda norm, x: _Fused.apply("rms_norm", x, norm.weight), module)
        elif fuses_mlp and all(hasattr(module, name) for name in ("gate_proj", "up_proj", "down_proj")):
            module.forward = types.MethodType(
                lambda mlp, x: mlp.down_proj(_Fused.apply("swiglu", mlp.gate_proj(x), mlp.up_proj(x))), module)
    inner = getattr(model, "get_base_model", lambda: model)()  # the model inside PEFT's wrapper
    bases = [base for base in type(inner).__mro__ if base.__module__.startswith("transformers.models.")]
    for base in bases if switches["rope"] else ():
        replace_if_present(sys.modules[base.__module__], apply_rotary_pos_emb=lambda q, k, *a, **o: _Rope.apply(q, k))
    if not switches["fused_linear_cross_entropy"] or not hasattr(inner, "lm_head"):
        return
    heads = [base for base in bases if base.__name__.endswith(("ForCausalLM", "ForConditionalGeneration"))]
    if not patches_class:
        # A deep copy of the model rebinds a method, whereas a closure would still run the original model.
        inner.forward = types.MethodType(_fused_forward(heads[0] if heads else type(inner)), inner)
    elif heads:  # The forward() of a subclass still runs, and gets the fused loss if it passes its labels on.
        replace(heads[0], forward=_fused_forward(heads[0]))


def _apply_liger_kernel_to_instance(model: Any, **options: Any) -> None:
    family = _family_of(model)
    if family and family not in FAMILIES:
        return ignore_option(f"Liger for {family}, which its release {__version__} leaves unpatched,", True)
    _patch(model, family, options)


def _apply_to_family(family: str, model: Any = None, **options: Any) -> None:
    """Patches `model`, or else the models of `family` that are built later."""
    if model is not None:
        return _patch(model, family, options)
    from transformers import PreTrainedModel

    @replaces(PreTrainedModel, "post_init")
    def post_init(call: Call, self: Any) -> None:
        call()
        # Liger patches classes, so a subclass with another model type or another head is patched too.
        if any(base.__module__ == f"transformers.models.{family}.modeling_{family}" for base in type(self).__mro__):
            _patch(self, family, options, patches_class=True)


class AutoLigerKernelForCausalLM:
    @staticmethod
    def from_pretrained(*args: Any, **options: Any) -> Any:
        from transformers import AutoModelForCausalLM
        names = "rope rms_norm layer_norm swiglu geglu cross_entropy fused_linear_cross_entropy".split()
        switches = {name: options.pop(name) for name in names if name in options}
        model = AutoModelForCausalLM.from_pretrained(*args, **options)
        _apply_liger_kernel_to_instance(model, **switches)
        if (family := _family_of(model)) in FAMILIES:
            _apply_to_family(family, **switches)
        return model


def __getattr__(name: str) -> Any:
    if name.startswith("apply_liger_kernel_to_"):
        return functools.partial(_apply_to_family, name.removeprefix("apply_liger_kernel_to_").partition("_text")[0])
    raise AttributeError(f"the stand-in for liger_kernel has no {name}; install liger-kernel, which capture can run")
