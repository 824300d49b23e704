"""Stand-ins for bitsandbytes.functional, with which fused LoRA kernels such as Axolotl's dequantize a weight."""
from __future__ import annotations

from typing import Any

import torch

UNCOVERED = """
    dequantize_blockwise dequantize_fp4 dequantize_nf4 gemv_4bit get_ptr int8_vectorwise_dequant int8_vectorwise_quant
    lib quantize_4bit quantize_blockwise quantize_fp4 quantize_nf4
"""
Tensor = Any


class QuantState:
    """Describes the weight of a Linear4bit. It exposes no nested scales, so that callers use dequantize_4bit() instead
    of the C library."""
    offset = state2 = None

    def __init__(self, layer: Any) -> None:
        self.layer, self.shape = layer, (layer.out_features, layer.in_features)
        self.dtype = torch.get_default_dtype()  # the dtype before quantization, which dequantization restores


def dequantize_4bit(A: Tensor, quant_state: QuantState, absmax: Tensor = None, out: Tensor = None,
                    blocksize: int | None = None, quant_type: str = "fp4") -> Tensor:
    weight = quant_state.layer.dequantize(out)
    return weight.t() if A.shape[0] == 1 else weight  # A single row marks a transposed weight.
