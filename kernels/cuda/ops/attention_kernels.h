// Internal declarations shared by the fused attention kernels. The public header is attention.h.
#pragma once

#include "kernels/cuda/ops/attention.h"

#ifdef __CUDACC__
#define STEPCAST_ATTENTION_SHARED __host__ __device__
#else
#define STEPCAST_ATTENTION_SHARED
#endif

namespace stepcast::cuda {

/// The operands of attention's forward and backward passes. The forward pass uses only `q`, `k`,
/// `v`, `result` (its output) and `log_sums`.
template <typename T>
struct AttentionOperands {
  HeadsView<const T> q = {}, k = {}, v = {}, out = {}, dout = {};
  HeadsView<T> result = {}, dq = {}, dk = {}, dv = {};
  float* log_sums = nullptr;
  /// The dot product of out and dout for each query and head, with shape (batch, heads, queries).
  const float* deltas = nullptr;
};

/// Attention kernels that use fp32 arithmetic instead of tensor cores, for a head_dim up to 256.
/// They throw Error(kUnsupported) if the device has too little shared memory even for their
/// smallest tile size.
template <typename T>
void attention_forward_fp32(const AttentionShape& shape, const AttentionOperands<T>& operands,
                            const DeviceContext& context);
template <typename T>
void attention_backward_fp32(const AttentionShape& shape, const AttentionOperands<T>& operands,
                             const DeviceContext& context);

/// Attention kernels that use tensor cores. T is Bf16 or Fp16, head_dim must be a multiple of 8 up
/// to 128, and all views must be 16-byte aligned. Values and keys must have the same head size, and
/// a sliding window requires a causal mask.
template <typename T>
void attention_forward_mma(const AttentionShape& shape, const AttentionOperands<T>& operands,
                           StreamHandle stream);
template <typename T>
void attention_backward_mma(const AttentionShape& shape, const AttentionOperands<T>& operands,
                            T* workspace, const DeviceContext& context);

/// Returns the size, in 16-bit elements, of the workspace that attention_backward_mma() needs. The
/// workspace is at most 256 KiB per SM, and must be aligned to 16 bytes.
std::int64_t attention_backward_mma_workspace(const AttentionShape& shape,
                                              const DeviceFacts& device);

/// Returns the number of keys that a query attends to, ignoring any sliding window. With a causal
/// mask these are the keys 0 to query + shape.keys - shape.queries; without one, all keys.
STEPCAST_ATTENTION_SHARED inline std::int64_t keys_seen(const AttentionShape& shape,
                                                        std::int64_t query) {
  const std::int64_t count = shape.causal ? query + 1 + shape.keys - shape.queries : shape.keys;
  return count < 0 ? 0 : count < shape.keys ? count : shape.keys;
}

/// Returns the index of the first query that attends to `key`.
STEPCAST_ATTENTION_SHARED inline std::int64_t first_query(const AttentionShape& shape,
                                                          std::int64_t key) {
  const std::int64_t first = shape.causal ? key + shape.queries - shape.keys : 0;
  return first < 0 ? 0 : first;
}

/// Returns the index of the first key inside the query's sliding window, or 0 if there is no
/// window.
STEPCAST_ATTENTION_SHARED inline std::int64_t keys_passed(const AttentionShape& shape,
                                                          std::int64_t query) {
  const std::int64_t passed = shape.window > 0 ? keys_seen(shape, query) - shape.window : 0;
  return passed < 0 ? 0 : passed;
}

/// Returns the head size of v and the output. It repeats AttentionShape::values(), which device
/// code cannot call.
STEPCAST_ATTENTION_SHARED inline int value_width(const AttentionShape& shape) {
  return static_cast<int>(shape.value_dim > 0 ? shape.value_dim : shape.head_dim);
}

}  // namespace stepcast::cuda
