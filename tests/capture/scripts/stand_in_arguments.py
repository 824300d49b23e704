"""Checks that the stand-ins follow the arguments that change memory or time, or warn of them. It runs on an H100."""
import sys
from typing import Any

import apex.normalization
import bitsandbytes as bnb
import flash_attn
import torch
import xformers.ops
from apex.optimizers import FusedLAMB, FusedSGD
from flash_attn.losses.cross_entropy import CrossEntropyLoss
from flash_attn.ops.layer_norm import dropout_add_layer_norm
from flash_attn.ops.triton.layer_norm import layer_norm_fn
from like_a_gpu import extra_bytes, operators, warns

Tensor = Any


def new(*shape: int, dtype: Any = torch.bfloat16) -> Tensor:
    return torch.empty(shape, dtype=dtype, device="cuda", requires_grad=dtype.is_floating_point)


def kernels(function: Any, *args: Any, **options: Any) -> list[str]:
    names = [entry.name.rpartition(".")[2] for entry in operators(function, *args, **options)]
    return [name for name in names if "empty" not in name]


def saved(function: Any, *args: Any) -> list[Tensor]:
    tensors: list[Tensor] = []
    with torch.autograd.graph.saved_tensors_hooks(tensors.append, lambda _: tensors[0]):
        function(*args)
    return tensors


def updated(new_optimizer: Any, dtype: Any = torch.bfloat16, **options: Any) -> list[str]:
    """Returns the optimizer kernels of one step."""
    weight = new(128, 128, dtype=dtype)
    weight.grad = torch.empty_like(weight)
    return [name for name in kernels(new_optimizer([weight], 0.1, **options).step) if name == "optimizer_update"]


def check_options_of_flash_attention() -> None:
    q = new(1, 128, 2, 64)
    assert not warns(flash_attn.flash_attn_func, q, q, q)
    compiled = torch.compile(flash_attn.flash_attn_func, backend="eager", fullgraph=True)
    for option in ({"deterministic": True}, {"softcap": 50.0}, {"alibi_slopes": new(2)}):
        assert warns(flash_attn.flash_attn_func, q, q, q, **option) and warns(compiled, q, q, q, **option), option


def check_probabilities_of_flash_attention() -> None:
    q = new(1, 128, 2, 64)
    assert flash_attn.flash_attn_func(q, q, q, 0.1, return_attn_probs=True)[2].shape == (1, 2, 128, 128)


def check_packed_gradient_is_not_copied() -> None:
    y = flash_attn.flash_attn_qkvpacked_func(qkv := new(1, 128, 3, 2, 64))
    assert kernels(torch.autograd.grad, y, qkv, torch.empty_like(y)) == ["_flash_attention_backward"]
    y = flash_attn.flash_attn_qkvpacked_func(qkv)
    assert extra_bytes(torch.autograd.grad, y, qkv, torch.empty_like(y)) == qkv.nbytes


def check_rowscale_of_norms() -> None:
    x, weight, scale = new(8, 64), new(64), new(8).detach()  # The kernel stores the scaled rows.
    for _, total in (layer_norm_fn(x, weight, None, rowscale=scale, prenorm=True),
                     dropout_add_layer_norm(x, None, weight, None, 0.0, 1e-5, scale, prenorm=True)):
        assert total.untyped_storage() is not x.untyped_storage()


def check_residual_gradient_of_norms() -> None:
    x, residual, weight = new(8, 64), new(8, 64), new(64)
    for y, is_shared in ((layer_norm_fn(x, weight, None, residual), True),
                         (layer_norm_fn(x, weight, None, residual, dropout_p=0.1), False),
                         (dropout_add_layer_norm(x, residual, weight, None, 0.0, 1e-5), False)):
        first, second = torch.autograd.grad(y, (x, residual), torch.empty_like(y))
        assert (first.untyped_storage() is second.untyped_storage()) == is_shared


def check_precomputed_logsumexp() -> None:
    inputs = new(8, 1000), new(8, dtype=torch.long), new(8, dtype=torch.float32).detach()
    for smoothing in (0.0, 0.1):  # Only label smoothing still needs all logits.
        *_, kernel = operators(CrossEntropyLoss(reduction="none", label_smoothing=smoothing), *inputs)
        assert ("1000" in str([tensor[2] for tensor in kernel.inputs])) == bool(smoothing)


def check_kernel_choice_of_xformers() -> None:
    q, attend = new(1, 128, 2, 64), xformers.ops.memory_efficient_attention
    assert warns(attend, q, q, q) and not warns(attend, q, q, q, p=0.1)  # FlashAttention-3 has no dropout.
    assert warns(torch.compile(attend, backend="eager", fullgraph=True), q, q, q)
    assert not warns(attend, q, q, q, op=xformers.ops.MemoryEfficientAttentionFlashAttentionOp)


def check_packed_cutlass_of_xformers() -> None:
    q, mask = new(1, 128, 2, 64), xformers.ops.fmha.BlockDiagonalMask.from_seqlens([64, 64])
    assert warns(xformers.ops.memory_efficient_attention, q, q, q, mask,
                 op=xformers.ops.MemoryEfficientAttentionCutlassOp)


def check_expanded_keys_of_xformers() -> None:
    q, k = new(1, 128, 2, 4, 32), new(1, 128, 2, 1, 32).expand(-1, -1, -1, 4, -1)
    assert kernels(xformers.ops.memory_efficient_attention_forward, q, k, k) == ["_flash_attention_forward"]
    q, k = new(1, 128, 2, 4, 32, dtype=torch.float32), new(1, 128, 2, 1, 32, dtype=torch.float32)
    xformers.ops.memory_efficient_attention(q, *[k.expand(-1, -1, -1, 4, -1)] * 2).sum().backward()
    xformers.ops.memory_efficient_attention(q, k.expand(-1, -1, -1, 4, -1), q).sum().backward()
    assert k.grad.shape == k.shape


def check_indexing_of_xformers() -> None:
    x, index, source = new(8, 4, 64) * 2, new(4, dtype=torch.long), new(4, 4, 64)
    assert extra_bytes(xformers.ops.scaled_index_add, x, index, source, scaling := new(64)) == 0
    # The result has 4 * 256 elements of 2 bytes.
    assert extra_bytes(xformers.ops.index_select_cat, [x.flatten(1)], [index]) == 2048
    xformers.ops.index_select_cat([x.flatten(1)], [index]).sum().backward()
    assert (source.grad.shape, scaling.grad.shape) == (source.shape, scaling.shape)


def check_mixed_norm_saves_its_input() -> None:
    norm, x = apex.normalization.MixedFusedLayerNorm(64).to("cuda", torch.bfloat16), new(8, 64, dtype=torch.float32)
    assert norm(x).dtype == torch.bfloat16
    assert [each.dtype for each in saved(norm, x) if each.shape == x.shape] == [torch.float32]


def check_compiled_norms_are_pytorch_operators() -> None:
    for kind in (apex.normalization.FusedLayerNorm, apex.normalization.FusedRMSNorm):
        with torch.autocast("cuda", torch.bfloat16):
            assert (norm := kind(64).cuda())(new(8, 64)).dtype == torch.bfloat16
            assert torch.compile(norm, backend="eager")(new(8, 64)).dtype == torch.float32


def check_apex_optimizers_without_bf16() -> None:
    assert updated(FusedSGD, torch.half) and not updated(FusedSGD)
    try:
        updated(FusedLAMB)
    except RuntimeError:
        return
    raise AssertionError("FusedLAMB has updated a bf16 weight")


def check_extra_passes_of_8_bit_optimizers() -> None:
    assert len(updated(bnb.optim.Adam8bit)) == 1
    assert len(updated(bnb.optim.Adam8bit, percentile_clipping=5)) == len(updated(bnb.optim.LAMB)) == 2
    assert len(updated(bnb.optim.Adam8bit, block_wise=False)) == 2


def check_4_bit_bias_is_fused() -> None:
    layer = bnb.nn.Linear4bit(64, 64, compress_statistics=False).cuda()
    assert kernels(layer, new(8, 64, dtype=torch.float32)) == ["dequantize_4bit", "addmm"]


def check_4_bit_weight_has_its_original_dtype() -> None:
    layer = bnb.nn.Linear4bit(64, 64, False, torch.bfloat16, False).cuda()
    assert kernels(layer, new(8, 64)) == ["dequantize_4bit", "_to_copy", "mm"]


def check_dequantization_into_a_buffer() -> None:
    weight, out = bnb.nn.Linear4bit(64, 64).cuda().weight, new(64, 64, dtype=torch.float32).detach()
    assert bnb.functional.dequantize_4bit(weight, weight.quant_state, out=out) is out


for check in [function for name, function in globals().items() if name.startswith("check_")]:
    check()
print("all checks passed", file=sys.stderr)
