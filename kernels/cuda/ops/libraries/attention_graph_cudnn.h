// cuDNN graphs for 16-bit scaled dot-product attention and its gradient, in the form that cuDNN's
// fused engines recognize. The single attention node of cuDNN 9.19
// (CUDNN_BACKEND_OPERATION_SDPA_FWD_DESCRIPTOR) has no mask attribute, so the graphs are built from
// individual operations.
#pragma once

#include <functional>
#include <optional>

#include "kernels/cuda/ops/libraries/graph_cudnn.h"
#include "kernels/shapes/attention.h"

namespace stepcast::cuda {

/// Packed documents (the THD layout), in device memory. Each sequence of the AttentionShape is then
/// one document, and the shape's query and key counts are those of the longest document.
struct PackedDocuments {
  const void *query_lengths = nullptr, *key_lengths = nullptr;  ///< int32, one per document
  /// Returns int64 offsets, in elements, of each document and of the end, for a tensor of keys or
  /// of queries whose tokens are `token_stride` elements apart.
  std::function<const void*(bool of_keys, std::int64_t token_stride)> offsets{};
};

/// The device tensors of a cuDNN attention graph, laid out as in kernels/cuda/ops/attention.h. q,
/// k, v, out and their gradients have dtype `type`; log_sums (batch, heads, queries), the softmax's
/// log-sum-exp, is fp32. Pointers may be null if the graph is not executed.
struct AttentionTensors {
  cudnnDataType_t type = CUDNN_DATA_BFLOAT16;
  HeadsView<const void> q = {}, k = {}, v = {}, out = {};
  const void* log_sums = nullptr;
  HeadsView<const void> dout = {}, dq = {}, dk = {}, dv = {};  ///< gradients; backward only
  const void* dq_sums = nullptr;   ///< backward only: cuDNN's fp32 accumulator for dq, size of q
  const void* row_sums = nullptr;  ///< backward only: fp32 dout . out, size of log_sums
  std::optional<PackedDocuments> documents{};
};

/// Builds the cuDNN graph of attention's forward pass, which computes out and log_sums (the
/// log-sum-exp) from q, k and v. Its tensors in memory are q, k, v, log_sums and out, in this
/// order, if there are no documents. Throws Error(kUnsupported) for a mask that cuDNN lacks.
CudnnGraph attention_forward_graph(const AttentionShape& shape, const AttentionTensors& tensors);

/// Builds the cuDNN graph of attention's backward pass, which overwrites dq, dk and dv. On Hopper,
/// dq is accumulated in nondeterministic order, so its last bits differ between executions. The
/// profiler therefore times this graph for frameworks, but live training does not run it.
CudnnGraph attention_backward_graph(const AttentionShape& shape, const AttentionTensors& tensors);

}  // namespace stepcast::cuda
