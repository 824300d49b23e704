"""Checks that the stand-in for Liger patches and returns what Liger 0.8.0 does. It does not train."""
import copy

import torch
import transformers
from liger_kernel.transformers import (LigerFusedLinearCrossEntropyLoss, _apply_liger_kernel_to_instance,
                                       apply_liger_kernel_to_llama, apply_liger_kernel_to_qwen2)
from transformers.models.qwen2 import modeling_qwen2

SIZES = {"hidden_size": 64, "intermediate_size": 128, "num_hidden_layers": 1, "num_attention_heads": 4,
         "num_key_value_heads": 4, "vocab_size": 512}


class DerivedConfig(transformers.Qwen2Config):
    model_type = "derived"


class Derived(transformers.Qwen2ForCausalLM):
    """Inherits the forward pass and the RoPE that Liger replaces in its base class."""


class WithOwnHead(transformers.Qwen2PreTrainedModel):
    def __init__(self, config: DerivedConfig) -> None:
        super().__init__(config)
        self.lm_head = torch.nn.Linear(64, 512)
        self.post_init()


class WithOwnLoss(transformers.Qwen2ForCausalLM):
    def forward(self, input_ids: torch.Tensor, labels: torch.Tensor) -> tuple[torch.Tensor, ...]:
        fused, plain = super().forward(input_ids, labels=labels), super().forward(input_ids)
        return 2 * fused.loss, fused.logits, plain.logits


def apply_rotary_pos_emb(x: torch.Tensor) -> torch.Tensor:
    """Has the name of a function that Liger replaces, but only in Transformers."""
    return x


def built(model_type: str) -> torch.nn.Module:
    config = transformers.AutoConfig.for_model(model_type, **SIZES)
    return transformers.AutoModelForCausalLM.from_config(config).cuda().bfloat16().train()


def patched(model_type: str, **switches: bool) -> torch.nn.Module:
    model = built(model_type)
    _apply_liger_kernel_to_instance(model, **switches)
    return model


tokens, llama = torch.randint(512, (2, 16)).cuda(), patched("llama")
output = llama(tokens, labels=tokens, output_hidden_states=True)
assert output.logits is None and len(output.hidden_states) == 2  # The embeddings and one layer.
assert llama(tokens, labels=tokens, return_dict=False)[1] is None
assert llama(tokens, labels=tokens, skip_logits=False).logits.shape == (2, 16, 512)
assert llama(tokens, shift_labels=tokens, skip_logits=False).loss.requires_grad
assert patched("mixtral")(tokens, labels=tokens, output_router_logits=True).aux_loss.requires_grad

other = copy.deepcopy(llama)
other(tokens, labels=tokens).loss.backward()
assert other.lm_head.weight.grad is not None and llama.lm_head.weight.grad is None

# Liger has no patch for GPT-2, and no fused loss for Granite.
for model_type in ("gpt2", "granite"):
    assert patched(model_type)(tokens, labels=tokens).logits.shape == (2, 16, 512)
assert patched("gemma4_text")(tokens, labels=tokens).logits is None  # It has its own RoPE, and norms without weights.
assert "forward" not in vars(patched("gemma", geglu=False).model.layers[0].mlp)
apply_liger_kernel_to_llama()
assert built("llama")(tokens, labels=tokens).logits is None
assert built("mistral")(tokens, labels=tokens).logits is not None
reward = transformers.LlamaForSequenceClassification(transformers.LlamaConfig(**SIZES))
assert "forward" in vars(reward.model.layers[0].mlp)
apply_liger_kernel_to_qwen2()
rope = modeling_qwen2.apply_rotary_pos_emb
assert Derived(DerivedConfig(**SIZES)).cuda().bfloat16().train()(tokens, labels=tokens).logits is None
assert modeling_qwen2.apply_rotary_pos_emb is not rope and "forward" not in vars(WithOwnHead(DerivedConfig(**SIZES)))
_, fused_logits, plain_logits = WithOwnLoss(DerivedConfig(**SIZES)).cuda().bfloat16().train()(tokens, labels=tokens)
assert fused_logits is None and plain_logits.shape == (2, 16, 512) and apply_rotary_pos_emb(tokens) is tokens

head, hidden = torch.nn.Linear(64, 512).cuda(), torch.randn(32, 64, device="cuda", requires_grad=True)
losses = LigerFusedLinearCrossEntropyLoss(reduction="none")(head.weight, hidden, tokens.flatten(), head.bias)
losses.mean().backward()
assert losses.shape == (32,) and head.bias.grad.shape == (512,)
assert LigerFusedLinearCrossEntropyLoss(return_z_loss=True)(head.weight, hidden, tokens.flatten()).z_loss.dim() == 0
print("all checks passed")
