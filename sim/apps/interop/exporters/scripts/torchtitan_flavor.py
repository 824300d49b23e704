"""A section of the exported stepcast_flavor.py, which torchtitan_constants.cpp selects."""
#: qwen_balancing

from torchtitan.components import optimizer
from torchtitan.models import qwen3

# Qwen3's own optimizer never updates the bias that balances the experts.
qwen3.build_optimizers = optimizer.build_optimizers_with_moe_load_balancing
