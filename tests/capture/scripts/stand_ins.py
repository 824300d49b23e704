"""Makes calls that are valid in flash-attn, xFormers, bitsandbytes and Apex, and trains a model that uses them.

The first argument names a variant. It runs only under `stepcast capture`.
"""
import multiprocessing
import sys
from typing import Any

import apex.normalization
import bitsandbytes as bnb
import torch
import xformers.ops
import xformers.profiler
from apex.contrib.layer_norm.layer_norm import FastLayerNorm
from apex.optimizers import FusedAdam, FusedLAMB, FusedSGD
from flash_attn import flash_attn_func, flash_attn_qkvpacked_func
from flash_attn.bert_padding import pad_input, unpad_input
from flash_attn.layers.rotary import RotaryEmbedding, apply_rotary_emb
from flash_attn.losses.cross_entropy import CrossEntropyLoss
from flash_attn.ops.fused_dense import FusedDense  # It has no stand-in, but its import must succeed.
from flash_attn.ops.rms_norm import DropoutAddRMSNorm
from flash_attn.ops.triton.layer_norm import RMSNorm

VARIANT = sys.argv[1]


class Model(torch.nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.embedding, self.head = torch.nn.Embedding(1000, 256), torch.nn.Linear(256, 1000)
        self.qkv, self.mlp = torch.nn.Linear(256, 768), xformers.ops.SwiGLU(256, 512)
        self.norm, self.add_norm = RMSNorm(256), DropoutAddRMSNorm(256, p=0.1)
        self.apex_norms = torch.nn.Sequential(apex.normalization.FusedRMSNorm(256), FastLayerNorm(256))
        self.rotary, self.loss = RotaryEmbedding(32), CrossEntropyLoss(inplace_backward=True)

    def forward(self, tokens: Any) -> Any:
        x, residual = self.norm(self.embedding(tokens), prenorm=True, residual_in_fp32=True)
        q = flash_attn_qkvpacked_func(self.rotary(self.qkv(x).unflatten(-1, (3, 4, 64))), 0.0, None, True)
        q = apply_rotary_emb(q, self.rotary._cos_cached, self.rotary._sin_cached)
        q = flash_attn_func(q, q, q, 0.0, None, True, (-1, -1), 0.0, None, False, False)
        for op in (xformers.ops.MemoryEfficientAttentionFlashAttentionOp,
                   xformers.ops.MemoryEfficientAttentionCutlassOp):
            q = xformers.ops.memory_efficient_attention(q, q, q, xformers.ops.LowerTriangularMask(), op=op)
        x = self.apex_norms(self.mlp(self.add_norm(q.flatten(2), residual)))
        return self.loss(self.head(x).flatten(0, 1), tokens.flatten())


def state_of(new_optimizer: Any) -> dict[str, Any]:
    """Returns the state of an fp16 weight after a step, which must call its closure once."""
    weight = torch.nn.Parameter(torch.empty(128, 128, device="cuda", dtype=torch.float16))
    weight.grad = torch.empty_like(weight)
    optimizer, losses = new_optimizer([weight], 0.1), ["loss"]
    assert optimizer.step(losses.pop) == "loss"
    return optimizer.state[weight]


def check_state() -> None:
    assert state_of(FusedAdam)["exp_avg"].dtype == torch.float32
    assert state_of(FusedLAMB)["exp_avg"].dtype == state_of(FusedSGD)["momentum_buffer"].dtype == torch.float16
    state = state_of(bnb.optim.PagedAdamW8bit)
    assert (state["state2"].dtype, state["absmax2"].shape) == (torch.uint8, (64,))
    assert state_of(bnb.optim.AdEMAMix)["state1"].shape == (2, 128, 128)
    assert state_of(bnb.optim.Lion).keys() == {"step", "state1"}
    mask = (torch.arange(8) < torch.tensor([[8], [3]])).cuda()
    packed, indices, _, longest, _ = unpad_input(hidden_states=torch.empty(2, 8, 4).cuda(), attention_mask=mask)
    assert (packed.shape, longest, pad_input(packed, indices, 2, 8).shape) == ((11, 4), 8, (2, 8, 4))


def train() -> None:
    model = Model().to("cuda", torch.bfloat16)
    optimizer = FusedAdam(model.parameters())
    with xformers.profiler.profile("traces", model):
        for _ in range(8):
            model(torch.randint(1000, (2, 128)).cuda()).backward()
            optimizer.step()
            optimizer.zero_grad()
            xformers.profiler.step()


if __name__ == "__main__":
    if VARIANT == "uncovered":
        FusedDense(8, 8)
    if VARIANT == "unknown":
        try:
            from flash_attn.flash_attn_interface import flash_attn_unpadded_func  # noqa: F401
        except ImportError:
            pass
    if VARIANT == "child":  # The child imports this file, and with it the stand-ins.
        with multiprocessing.get_context("forkserver").Manager():
            pass
    if VARIANT == "state":
        check_state()
    train()
