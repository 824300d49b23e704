"""The recorder of `stepcast capture`. It runs a training script on fake GPU tensors and records its operations.

It runs in the user's Python environment, and needs only PyTorch. tools/manual/capture.md describes its use, and
tools/manual/capture-format.md its output format. README.md gives an overview of the modules.
"""
