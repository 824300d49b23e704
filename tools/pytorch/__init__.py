"""The modules of tools/pytorch_step.py. The oracles in tests/oracles also read scenarios with them."""
