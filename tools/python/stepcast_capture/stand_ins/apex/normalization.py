"""Stand-ins for Apex's norms. They call PyTorch's fused norm kernels, which have the same memory traffic."""
from __future__ import annotations

from typing import Any

import torch
from torch.nn import functional

from stepcast_capture.stand_in import ignore_option

SUBMODULES = "fused_layer_norm"
Tensor = Any


def _norm(kernel: Any, x: Tensor, shape: Any, weights: list[Tensor], eps: float) -> Tensor:
    """Runs the norm `kernel` in the dtype that Apex would use. Under autocast, Apex uses the 16-bit dtype, whereas
    PyTorch's norms would return fp32. Otherwise it saves `x` as it is, and returns the dtype of the weights."""
    is_autocast = torch.is_autocast_enabled("cuda")
    dtype = torch.get_autocast_dtype("cuda") if is_autocast else x.dtype
    with torch.autocast("cuda", enabled=False):
        y = kernel(x.to(dtype), shape, *[each.to(dtype) for each in weights], eps=eps)
    return y if is_autocast else y.to((*weights, x)[0].dtype)


def fused_layer_norm_affine(input: Tensor, weight: Tensor, bias: Tensor, normalized_shape: Any, eps: float = 1e-6,
                            memory_efficient: bool = False) -> Tensor:
    ignore_option("Apex's memory_efficient", memory_efficient)
    return _norm(functional.layer_norm, input, normalized_shape, [weight, bias], eps)


def fused_rms_norm_affine(input: Tensor, weight: Tensor, normalized_shape: Any, eps: float = 1e-6,
                          memory_efficient: bool = False) -> Tensor:
    ignore_option("Apex's memory_efficient", memory_efficient)
    return _norm(functional.rms_norm, input, normalized_shape, [weight], eps)


mixed_dtype_fused_layer_norm_affine, mixed_dtype_fused_rms_norm_affine = fused_layer_norm_affine, fused_rms_norm_affine


class FusedLayerNormAffineFunction:
    apply = staticmethod(fused_layer_norm_affine)


class FusedRMSNormAffineFunction:
    apply = staticmethod(fused_rms_norm_affine)


class _Norm(torch.nn.Module):
    """The base of Apex's norms. It does not derive from torch.nn.LayerNorm, since scripts test for that class when they
    group or wrap their modules."""
    _has_bias: bool
    _is_mixed = False

    def __init__(self, normalized_shape: Any, eps: float = 1e-5, elementwise_affine: bool = True,
                 memory_efficient: bool = False) -> None:
        super().__init__()
        ignore_option("Apex's memory_efficient", memory_efficient)
        shape = [normalized_shape] if isinstance(normalized_shape, int) else normalized_shape
        self.normalized_shape, self.eps = torch.Size(shape), eps
        self.elementwise_affine, self.memory_efficient = elementwise_affine, memory_efficient
        for name in self._names():
            self.register_parameter(name, torch.nn.Parameter(torch.empty(shape)) if elementwise_affine else None)
        self.reset_parameters()

    def _names(self) -> list[str]:
        return ["weight", "bias"] if self._has_bias else ["weight"]

    def _weights(self) -> list[Tensor]:
        return [getattr(self, name) for name in self._names()] if self.elementwise_affine else []

    def reset_parameters(self) -> None:
        for weight, value in zip(self._weights(), (1, 0)):
            torch.nn.init.constant_(weight, value)

    def forward(self, input: Tensor) -> Tensor:
        kernel = functional.layer_norm if self._has_bias else functional.rms_norm
        if torch.compiler.is_compiling() and not self._is_mixed:  # Apex then uses PyTorch's operators, without casts.
            if self._has_bias:
                return kernel(input, self.normalized_shape, *self._weights(), eps=self.eps)
            y = kernel(input.float(), self.normalized_shape, eps=self.eps)
            return y.to(self.weight.dtype) * self.weight if self.elementwise_affine else y
        return _norm(kernel, input, self.normalized_shape, self._weights(), self.eps)


class FusedLayerNorm(_Norm):
    _has_bias = True


class FusedRMSNorm(_Norm):
    _has_bias = False


class MixedFusedLayerNorm(FusedLayerNorm):
    _is_mixed = True

    def __init__(self, normalized_shape: Any, eps: float = 1e-5, *, memory_efficient: bool = False,
                 **kwargs: Any) -> None:
        super().__init__(normalized_shape, eps, True, memory_efficient)


class MixedFusedRMSNorm(FusedRMSNorm):
    _is_mixed = True

    def __init__(self, normalized_shape: Any, eps: float = 1e-5, *, memory_efficient: bool = False,
                 **kwargs: Any) -> None:
        super().__init__(normalized_shape, eps, True, memory_efficient)
