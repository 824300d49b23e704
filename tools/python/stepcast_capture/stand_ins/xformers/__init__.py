"""A stand-in for xFormers: memory-efficient attention, SwiGLU, indexing operators and the profiler."""
__version__ = "0.0.34"
UNCOVERED = """
    _is_triton_available attn_bias_utils checkpoint components compute_once flash_attn_3 fwbw_overlap
    get_optimal_checkpoint_policy get_python_lib info list_operators ops.AttentionOp ops.AttentionOpBase
    ops.ColumnParallelLinear ops.MemoryEfficientAttentionCkOp ops.MemoryEfficientAttentionSplitKCkOp ops.RMSNorm
    ops.RowParallelLinear ops.Sparse24Tensor ops.SwiGLUEagerOp ops.SwiGLUOp ops.SwiGLUOpDispatch ops.common
    ops.differentiable_collectives ops.fmha.AttentionBwOpBase ops.fmha.AttentionFwOpBase ops.fmha.AttentionOp
    ops.fmha.AttentionOpBase ops.fmha.Context ops.fmha.Gradients ops.fmha.Inputs ops.fmha.MemoryEfficientAttentionCkOp
    ops.fmha.MemoryEfficientAttentionCutlassBlackwellOp ops.fmha.MemoryEfficientAttentionSplitKCkOp
    ops.fmha.VARLEN_BIASES ops.fmha.attn_bias.BlockDiagonalCausalLocalAttentionPaddedKeysMask
    ops.fmha.attn_bias.BlockDiagonalCausalWithOffsetGappyKeysMask
    ops.fmha.attn_bias.BlockDiagonalCausalWithOffsetPaddedKeysMask ops.fmha.attn_bias.BlockDiagonalGappyKeysMask
    ops.fmha.attn_bias.BlockDiagonalLocalAttentionPaddedKeysMask ops.fmha.attn_bias.BlockDiagonalPaddedKeysMask
    ops.fmha.attn_bias.LocalAttentionFromBottomRightMask
    ops.fmha.attn_bias.PagedBlockDiagonalCausalWithOffsetGappyKeysMask
    ops.fmha.attn_bias.PagedBlockDiagonalCausalWithOffsetPaddedKeysMask
    ops.fmha.attn_bias.PagedBlockDiagonalGappyKeysMask ops.fmha.attn_bias.PagedBlockDiagonalPaddedKeysMask ops.fmha.ck
    ops.fmha.ck_splitk ops.fmha.common ops.fmha.cutlass_blackwell ops.fmha.dispatch ops.fmha.flash3
    ops.fmha.memory_efficient_attention_backward ops.fmha.memory_efficient_attention_forward_requires_grad
    ops.fmha.memory_efficient_attention_partial ops.fmha.merge_attentions ops.fmha.merge_training
    ops.fmha.torch_attention_compat ops.fmha.triton_splitk ops.fused_allgather_and_anything
    ops.fused_allgather_and_linear ops.fused_anything_and_reducescatter ops.fused_linear_and_reducescatter
    ops.get_stack_strides ops.indexing.IndexSelect ops.indexing.ScaledIndexAddBw ops.indexing.ScaledIndexAddFw
    ops.masked_matmul ops.memory_efficient_attention_backward ops.memory_efficient_attention_forward_requires_grad
    ops.modpar_layers ops.rmsnorm ops.rope_padded ops.seqpar ops.sequence_parallel_fused_ops
    ops.sequence_parallel_leading_matmul ops.sequence_parallel_trailing_matmul ops.sp24 ops.sparsify24
    ops.sparsify24_like ops.stack_or_none ops.swiglu_op.SwiGLUEagerOp ops.swiglu_op.SwiGLUOp
    ops.swiglu_op.SwiGLUOpDispatch ops.swiglu_op.swiglu_packed ops.tiled_matmul ops.tree_attention ops.unbind
    profiler.device_limits profiler.find_slowest profiler.profile_analyzer profiler.profiler.PyTorchProfiler_CUDAOnly
    profiler.profiler_dcgm selective_checkpoint_wrapper sparse triton utils
"""
