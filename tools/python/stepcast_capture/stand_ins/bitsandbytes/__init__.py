"""Stand-ins for bitsandbytes' 4-bit and 8-bit linear layers and its 8-bit optimizers."""
__version__ = "0.49.2"
features = {"multi_backend"}
supported_torch_devices = {"cuda"}
UNCOVERED = """
    MatmulLtState adam autograd backends cextension consts cuda_specs diagnostics matmul matmul_4bit modules
    nn.Embedding4bit nn.Embedding8bit nn.EmbeddingFP4 nn.EmbeddingNF4 nn.Int8Params
    nn.OutlierAwareLinear nn.StandardLinear nn.SwitchBackLinear nn.SwitchBackLinearBnb nn.SwitchBackLinearGlobal
    nn.SwitchBackLinearVectorwise nn.modules.Embedding4bit nn.modules.Embedding8bit nn.modules.EmbeddingFP4
    nn.modules.EmbeddingNF4 nn.modules.Int8Params nn.modules.OutlierAwareLinear
    nn.modules.SwitchBackLinearBnb nn.modules.fix_4bit_weight_quant_state_from_module nn.parametrize
    nn.triton_based_modules optim.Adagrad optim.Adagrad32bit optim.Adagrad8bit optim.LARS optim.LARS32bit optim.LARS8bit
    optim.PytorchLARS optim.adagrad optim.lars optim.optimizer.Optimizer1State optim.optimizer.Optimizer2State
    optim.optimizer.Optimizer8bit research triton utils
"""
