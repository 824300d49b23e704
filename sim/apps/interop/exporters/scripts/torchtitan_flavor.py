"""Sections of the Python modules of exported torchtitan jobs."""
# flake8: noqa: E402
__SEQ_LEN__ = 1
#: qwen_balancing

from torchtitan.components import optimizer
from torchtitan.models import qwen3

# Qwen3's own optimizer never updates the bias that balances the experts.
qwen3.build_optimizers = optimizer.build_optimizers_with_moe_load_balancing
#: causal_deepseek

from torchtitan.models import deepseek_v3

# Attention spans the whole sequence, as predicted. Remove this loop to mask documents, which is faster.
for sizes in deepseek_v3.get_train_spec().model_args.values():
    sizes.attn_mask_type = "causal"
#: causal_main

from torchtitan.models.common import decoder

SEQ_LEN = __SEQ_LEN__
# Attention spans the whole sequence, as predicted. Remove this statement to mask documents, which is faster.
decoder.get_efficient_causal_mask_mod_for_packed_document = (
    lambda _: lambda batch, head, query, key: query // SEQ_LEN == key // SEQ_LEN)
