// Attention as cuDNN is asked for it: the graphs that its fused engines recognise, of scaled
// dot-product attention in 16 bits and its gradient. cuDNN 9.19's one node for attention
// (CUDNN_BACKEND_OPERATION_SDPA_FWD_DESCRIPTOR) has no attribute for a mask, so that these are
// the graphs of single operations.
#pragma once

#include "kernels/cuda/ops/libraries/graph_cudnn.h"
#include "kernels/shapes/attention.h"

namespace stepcast::cuda {

/// Operands as kernels/cuda/ops/attention.h has them: heads of q, k, v, out and of their gradients,
/// of `type`; log_sums (batch, heads, queries) fp32. Addresses may be null where nothing is
/// executed.
struct AttentionTensors {
  cudnnDataType_t type = CUDNN_DATA_BFLOAT16;
  HeadsView<const void> q = {}, k = {}, v = {}, out = {};
  const void* log_sums = nullptr;
  HeadsView<const void> dout = {}, dq = {}, dk = {}, dv = {};  ///< from here on: backward only
  const void* dq_sums = nullptr;   ///< fp32, as many elements as q: what cuDNN adds up
  const void* row_sums = nullptr;  ///< fp32, as many as log_sums: what cuDNN keeps of dout * out
};

/// out and log_sums from q, k and v; in memory are q, k, v, log_sums and out, in this order. A
/// causal mask is one of as many keys as queries.
CudnnGraph attention_forward_graph(const AttentionShape& shape, const AttentionTensors& tensors);

/// dq, dk and dv from the rest; they are overwritten. Of a causal mask. On Hopper, terms of dq are
/// added in any order, so that the last bits differ from run to run: it is what our own backward
/// pass is held against, not what takes its place.
CudnnGraph attention_backward_graph(const AttentionShape& shape, const AttentionTensors& tensors);

}  // namespace stepcast::cuda
