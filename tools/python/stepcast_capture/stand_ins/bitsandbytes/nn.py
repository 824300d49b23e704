"""Stand-ins for bitsandbytes.nn: the 4-bit linear layer of QLoRA, which dequantizes its weights for each GEMM, the
8-bit layer of LLM.int8(), and embedding layers whose optimizer state stays in fp32."""
from __future__ import annotations

import types
from typing import Any

import torch
from bitsandbytes.functional import QuantState
from bitsandbytes.optim import GlobalOptimManager

from stepcast_capture import stand_in
from stepcast_capture.stand_in import launch, unsupported

SUBMODULES = "modules"
Tensor = Any
WEIGHT_BLOCK = 64  # the number of weights that share a scale


class _HasQuantState(type):
    def __instancecheck__(cls, value: Any) -> bool:
        return hasattr(value, "quant_state")


class Params4bit(metaclass=_HasQuantState):
    """Exists only for isinstance() checks, and matches any object with a `quant_state`. The actual weights are plain
    Parameters, since a Parameter subclass cannot be converted to a fake tensor."""

    def __init__(self, *args: Any, **options: Any) -> None:
        unsupported("bitsandbytes.nn.Params4bit outside of Linear4bit")


class _Product4bit(torch.autograd.Function):
    @staticmethod
    def forward(context: Any, x: Tensor, bias: Tensor, layer: Linear4bit) -> Tensor:
        context.layer = layer
        return torch.nn.functional.linear(x, layer.dequantize().to(x.dtype), bias)

    @staticmethod
    def backward(context: Any, gradient: Tensor) -> tuple[Tensor, Tensor, None]:
        return (gradient @ context.layer.dequantize().to(gradient.dtype) if context.needs_input_grad[0] else None,
                gradient.flatten(0, -2).sum(0) if context.needs_input_grad[1] else None, None)


class _Quantized(torch.nn.Linear):
    @property
    def W_q(self) -> Tensor:
        """Makes PEFT call dequantize(), as for DoRA. It would otherwise look for a weight of the class Params4bit."""
        return self.weight


class Linear4bit(_Quantized):
    def __init__(self, input_features: int, output_features: int, bias: bool = True, compute_dtype: Any = None,
                 compress_statistics: bool = True, quant_type: str = "fp4", quant_storage: Any = torch.uint8,
                 device: Any = None) -> None:
        super().__init__(input_features, output_features, bias, "meta")
        elements, self.compute_dtype = input_features * output_features, compute_dtype
        packed = torch.empty(elements // 2 // quant_storage.itemsize, 1, dtype=quant_storage, device=device)
        self.weight = torch.nn.Parameter(packed, False)
        # FSDP replaces the weight with a view that lacks its attributes, so the layer keeps them too.
        self.compress_statistics, self.quant_state = compress_statistics, QuantState(self)
        vars(self.weight).update(compress_statistics=compress_statistics, quant_type=quant_type,
                                 quant_storage=quant_storage, unquantized_elements=elements,
                                 quant_state=self.quant_state)
        scale_bytes = elements // WEIGHT_BLOCK * (1 if compress_statistics else 4)
        # As in bitsandbytes, the scales are no buffer, which DDP would broadcast in every step.
        self.scales = torch.empty(scale_bytes, dtype=torch.uint8, device="cuda")
        if bias:
            self.bias = torch.nn.Parameter(torch.empty(output_features, device=device), False)

    def dequantize(self, out: Tensor = None) -> Tensor:
        scales = self.scales
        if self.compress_statistics:
            scales = torch.empty_like(self.scales, dtype=torch.float32)
            launch("bitsandbytes.dequantize_blockwise", [self.scales], [scales])
            # Double quantization stores the scales minus their mean. This addition records the kernel that restores the
            # mean.
            scales += 0.0
        weight = scales.new_empty(self.quant_state.shape, dtype=self.quant_state.dtype) if out is None else out
        launch("bitsandbytes.dequantize_4bit", [self.weight, scales], [weight])
        return weight

    def forward(self, x: Tensor) -> Tensor:
        dtype = self.compute_dtype or x.dtype
        return _Product4bit.apply(x.to(dtype), None if self.bias is None else self.bias.to(dtype), self).to(x.dtype)


class LinearFP4(Linear4bit):
    def __init__(self, input_features: int, output_features: int, bias: bool = True, compute_dtype: Any = None,
                 compress_statistics: bool = True, quant_storage: Any = torch.uint8, device: Any = None) -> None:
        super().__init__(input_features, output_features, bias, compute_dtype, compress_statistics, "fp4",
                         quant_storage, device)


class LinearNF4(Linear4bit):
    def __init__(self, input_features: int, output_features: int, bias: bool = True, compute_dtype: Any = None,
                 compress_statistics: bool = True, quant_storage: Any = torch.uint8, device: Any = None) -> None:
        super().__init__(input_features, output_features, bias, compute_dtype, compress_statistics, "nf4",
                         quant_storage, device)


def _outlier_columns(x: Tensor, threshold: float) -> Tensor:
    """Records the search for outliers, for which the CPU waits twice. One column is assumed to have them."""
    is_outlier = x.abs() >= threshold
    with stand_in.gpu.findings.without_guesses():
        is_outlier.any().item()
        return is_outlier.any(0)[:1].nonzero().flatten()


class _Product8bit(torch.autograd.Function):
    @staticmethod
    def forward(context: Any, x: Tensor, bias: Tensor, layer: Linear8bitLt) -> Tensor:
        rows = x.reshape(-1, layer.in_features)
        # As in bitsandbytes, the input lives as long as the graph, although the backward pass does not read it.
        context.layer, context.rows = layer, rows.detach() if context.needs_input_grad[0] else None
        halves = rows.half()
        codes, scales = torch.empty_like(rows, dtype=torch.int8), rows.new_empty(len(rows), dtype=torch.float32)
        columns = _outlier_columns(halves, layer.state.threshold) if layer.state.threshold > 0 else None
        launch("bitsandbytes.int8_vectorwise_quant", [halves], [codes, scales])
        del halves
        sums = torch._int_mm(codes, layer.weight.t())
        y = torch.empty_like(sums, dtype=torch.float16)
        launch("bitsandbytes.int8_mm_dequant", [sums, scales, layer.scales, bias], [y])
        y = y.to(x.dtype)
        del sums
        if columns is not None:
            codes[:, columns] = 0
            y = y.addmm(rows[:, columns], layer.dequantized(layer.weight[:, columns], x.dtype).t())
        return y.view(*x.shape[:-1], layer.out_features).detach()

    @staticmethod
    def backward(context: Any, gradient: Tensor) -> tuple[Tensor, Tensor, None]:
        layer, rows = context.layer, context.rows
        return (None if rows is None else gradient.to(rows.dtype) @ layer.dequantized(layer.weight, rows.dtype),
                gradient.reshape(-1, layer.out_features).sum(0) if context.needs_input_grad[1] else None, None)


class Linear8bitLt(_Quantized):
    def __init__(self, input_features: int, output_features: int, bias: bool = True, has_fp16_weights: bool = True,
                 threshold: float = 0.0, index: Any = None, device: Any = None) -> None:
        if has_fp16_weights:
            unsupported("bitsandbytes.nn.Linear8bitLt with has_fp16_weights=True")
        super().__init__(input_features, output_features, bias, "meta")
        self.index = index
        self.state = types.SimpleNamespace(threshold=threshold, has_fp16_weights=False, memory_efficient_backward=False)
        codes = torch.empty(output_features, input_features, dtype=torch.int8, device=device)
        self.weight = torch.nn.Parameter(codes, False)
        self.scales = torch.empty(output_features, 1, dtype=torch.float32, device="cuda")
        if bias:
            self.bias = torch.nn.Parameter(torch.empty(output_features, device=device), False)

    def dequantized(self, codes: Tensor, dtype: Any) -> Tensor:
        return codes.to(dtype).mul_(self.scales / 127)

    def dequantize(self) -> Tensor:
        return self.dequantized(self.weight, torch.float32)

    def forward(self, x: Tensor) -> Tensor:
        return _Product8bit.apply(x, self.bias, self)


class Embedding(torch.nn.Embedding):
    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        GlobalOptimManager.get_instance().register_module_override(self, "weight", {"optim_bits": 32})


class StableEmbedding(Embedding):
    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self.norm = torch.nn.LayerNorm(self.embedding_dim, device=self.weight.device)

    def forward(self, input: Tensor) -> Tensor:
        return self.norm(super().forward(input).to(torch.get_default_dtype())).to(self.weight.dtype)
