// cuDNN graphs for 16-bit scaled dot-product attention and its gradient, in the form that cuDNN's
// fused engines recognize. The single attention node of cuDNN 9.19
// (CUDNN_BACKEND_OPERATION_SDPA_FWD_DESCRIPTOR) has no mask attribute, so the graphs are built from
// individual operations.
#pragma once

#include "kernels/cuda/ops/libraries/graph_cudnn.h"
#include "kernels/shapes/attention.h"

namespace stepcast::cuda {

/// Operands as in kernels/cuda/ops/attention.h: the heads of q, k, v, out and their gradients have
/// dtype `type`; log_sums (batch, heads, queries) is fp32. Pointers may be null if the graph is not
/// executed.
struct AttentionTensors {
  cudnnDataType_t type = CUDNN_DATA_BFLOAT16;
  HeadsView<const void> q = {}, k = {}, v = {}, out = {};
  const void* log_sums = nullptr;
  HeadsView<const void> dout = {}, dq = {}, dk = {}, dv = {};  ///< from here on: backward only
  const void* dq_sums = nullptr;   ///< fp32, size of q: cuDNN's accumulator for dq
  const void* row_sums = nullptr;  ///< fp32, size of log_sums: row sums of dout * out
};

/// Builds the graph that computes out and log_sums from q, k and v. Its tensors in memory are q, k,
/// v, log_sums and out, in this order. A causal mask requires as many keys as queries.
CudnnGraph attention_forward_graph(const AttentionShape& shape, const AttentionTensors& tensors);

/// Builds the graph that overwrites dq, dk and dv, for a causal mask. On Hopper, dq is accumulated
/// in nondeterministic order, so its last bits differ between runs. The graph is therefore a
/// baseline for stepcast's backward pass, not a replacement.
CudnnGraph attention_backward_graph(const AttentionShape& shape, const AttentionTensors& tensors);

}  // namespace stepcast::cuda
