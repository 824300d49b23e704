"""Sections of the exported stepcast_layers.py, which megatron_features.cpp selects."""
# mypy: allow-untyped-defs
__QK_LAYERNORM__ = False

#: spec
from megatron.core.extensions.transformer_engine import TENorm, TERowParallelLinear
from megatron.core.models.gpt import GPTModel
from megatron.core.models.gpt.gpt_layer_specs import get_gpt_layer_with_transformer_engine_spec

spec = get_gpt_layer_with_transformer_engine_spec(qk_layernorm=__QK_LAYERNORM__)
#: post_norms


class LinearAndNorm(TERowParallelLinear):
    def __init__(self, input_size, output_size, *, config, **options):
        super().__init__(input_size, output_size, config=config, **options)
        self.post_layernorm = TENorm(config, output_size, eps=config.layernorm_epsilon)

    def forward(self, x):
        output, bias = super().forward(x)
        return self.post_layernorm(output), bias


spec.submodules.self_attention.submodules.linear_proj = LinearAndNorm
spec.submodules.mlp.keywords["submodules"].linear_fc2 = LinearAndNorm
#: softcapped_loss

CAP = 30.0  # of the logits, as in Gemma 2
loss = GPTModel.compute_language_model_loss
GPTModel.compute_language_model_loss = lambda self, labels, logits: loss(self, labels, CAP * (logits / CAP).tanh())
