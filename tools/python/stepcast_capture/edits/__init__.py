"""Makes the edits of `stepcast explain --check` in copies of the script's source. It does not import PyTorch."""
