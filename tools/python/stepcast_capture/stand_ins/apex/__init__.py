"""Stand-ins for the fused optimizers and norms of Apex 25.09."""
# Names that a script can import, but that have no stand-in: calling one aborts the capture. amp, fp16_utils and
# parallel exist only in earlier Apex releases, but many scripts still import them.
UNCOVERED = """
    DeprecatedFeatureWarning RankInfoFormatter amp check_cudnn_version_and_warn contrib.bottleneck contrib.clip_grad
    contrib.conv_bias_relu contrib.cudnn_gbn contrib.fmha contrib.focal_loss contrib.gpu_direct_storage
    contrib.group_norm contrib.groupbn contrib.index_mul_2d contrib.multihead_attn contrib.nccl_allocator
    contrib.openfold_triton contrib.optimizers contrib.peer_memory contrib.sparsity contrib.torchsched
    contrib.transducer contrib.xentropy deprecated_warning fp16_utils fused_dense mlp multi_tensor_apply
    normalization.fused_layer_norm.FusedLayerNormAffineMixedDtypesFunction
    normalization.fused_layer_norm.FusedLayerNormFunction
    normalization.fused_layer_norm.FusedRMSNormAffineMixedDtypesFunction
    normalization.fused_layer_norm.FusedRMSNormFunction normalization.fused_layer_norm.fused_layer_norm
    normalization.fused_layer_norm.fused_rms_norm normalization.fused_layer_norm.manual_rms_norm
    normalization.fused_layer_norm.supports_custom_op optimizers.FusedAdagrad optimizers.FusedMixedPrecisionLamb
    optimizers.FusedNovoGrad optimizers.fused_adagrad optimizers.fused_mixed_precision_lamb optimizers.fused_novograd
    parallel transformer
"""
