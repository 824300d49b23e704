"""Capture stubs for the Liger kernels that Transformers' language models use: RMSNorm, RoPE, SwiGLU and fused linear
cross-entropy."""
from __future__ import annotations

import functools
import sys
import types
from typing import Any

import torch

from stepcast_capture.patching import Call, replace_if_present, replaces
from stepcast_capture.stand_in import ignore_option, launch

SUBMODULES = "transformers transformers.monkey_patch transformers.fused_linear_cross_entropy"
DISTRIBUTION = "liger-kernel"
__version__ = "0.8.0"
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
    def forward(context: Any, hidden: Tensor, weight: Tensor, labels: Tensor) -> Tensor:
        chunks = -(-weight.shape[0] // weight.shape[1])
        rows = 1 << (-(-hidden.shape[0] // chunks) - 1).bit_length()
        of_hidden, of_weight = torch.zeros_like(hidden), torch.zeros_like(weight) if weight.requires_grad else None
        losses = hidden.new_zeros(hidden.shape[0], dtype=torch.float32)
        (labels != -100).sum().item()
        for part, part_gradient, part_losses in zip(*(each.split(rows) for each in (hidden, of_hidden, losses))):
            logits = part @ weight.t()
            launch("liger.cross_entropy", [logits, logits.view(-1)], [logits, part_losses])
            part_gradient.copy_(logits @ weight)
            if of_weight is not None:
                of_weight += (logits.t() @ part).float()
        context.save_for_backward(of_hidden, of_weight)
        return losses.sum()

    @staticmethod
    def backward(context: Any, gradient: Tensor) -> tuple[Any, ...]:
        # Liger checks on the CPU whether the incoming gradient is 1. That read waits for the GPU, so record a
        # synchronization.
        torch.cuda.current_stream().synchronize()
        return *context.saved_tensors, None


class LigerFusedLinearCrossEntropyLoss(torch.nn.Module):
    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__()

    def forward(self, lin_weight: Tensor, _input: Tensor, target: Tensor, bias: Tensor = None) -> Tensor:
        return _LinearCrossEntropy.apply(_input, lin_weight, target)


def _with_fused_loss(model: Any, forward: Any, *args: Any, labels: Tensor = None, **options: Any) -> Any:
    for option in ("skip_logits", "return_token_accuracy", "use_token_scaling"):
        options.pop(option, None)
    shifted = options.pop("shift_labels", None)
    targets = labels if shifted is None else shifted
    if targets is None or not model.training:
        return forward(*args, labels=labels, **options)
    model.lm_head.forward = lambda hidden: hidden
    output = forward(*args, **options)
    del model.lm_head.forward
    loss = _LinearCrossEntropy.apply(output.logits.flatten(0, 1), model.lm_head.weight, targets.flatten())
    return type(output)(loss=loss)


def _apply_liger_kernel_to_instance(model: Any, rope: bool = True, rms_norm: bool = True, swiglu: bool = True,
                                    fused_linear_cross_entropy: bool = True, **options: Any) -> None:
    ignore_option("Liger's cross_entropy", options.get("cross_entropy"))
    for module in model.modules():
        if rms_norm and type(module).__name__.endswith("RMSNorm"):
            module.forward = types.MethodType(lambda norm, x: _Fused.apply("rms_norm", x, norm.weight), module)
        elif swiglu and all(hasattr(module, name) for name in ("gate_proj", "up_proj", "down_proj")):
            module.forward = types.MethodType(
                lambda mlp, x: mlp.down_proj(_Fused.apply("swiglu", mlp.gate_proj(x), mlp.up_proj(x))), module)
    if rope:  # PEFT's wrapper comes from another module than the model.
        replace_if_present(sys.modules[type(getattr(model, "get_base_model", lambda: model)()).__module__],
                           apply_rotary_pos_emb=lambda q, k, *a, **o: _Rope.apply(q, k))
    if fused_linear_cross_entropy and hasattr(model, "lm_head"):
        forward = model.forward
        model.forward = functools.wraps(forward)(lambda *a, **o: _with_fused_loss(model, forward, *a, **o))


def _apply_to_later_models(model: Any = None, **options: Any) -> None:
    if model is not None:
        return _apply_liger_kernel_to_instance(model, **options)
    from transformers import PreTrainedModel

    @replaces(PreTrainedModel, "post_init")
    def post_init(call: Call, self: Any) -> None:
        call()
        if hasattr(self, "lm_head"):
            _apply_liger_kernel_to_instance(self, **options)


class AutoLigerKernelForCausalLM:
    @staticmethod
    def from_pretrained(*args: Any, **options: Any) -> Any:
        from transformers import AutoModelForCausalLM
        switches = "rope rms_norm layer_norm swiglu geglu cross_entropy fused_linear_cross_entropy".split()
        _apply_to_later_models(**{name: options.pop(name) for name in switches if name in options})
        return AutoModelForCausalLM.from_pretrained(*args, **options)


def __getattr__(name: str) -> Any:
    if name.startswith("apply_liger_kernel_to_"):
        return _apply_to_later_models
    raise AttributeError(f"the stand-in for liger_kernel has no {name}; install liger-kernel, which capture can run")
