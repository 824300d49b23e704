// The dimensions, FLOPs and memory traffic of the kernels of KernelFamily::kMixer: the token mixers
// that replace dense attention. operands.h describes what they compute.
#pragma once

#include <cstdint>

#include "sim/compute/kernels.h"

namespace stepcast {

/// The dimensions of a depthwise causal convolution along each of `batch` sequences.
struct CausalConvDims {
  std::int64_t batch = 0, seq = 0, channels = 0, window = 0;
};
inline CausalConvDims causal_conv_dims(const Kernel& kernel) {
  const auto& d = kernel.dims;
  return {.batch = d[0], .seq = d[1], .channels = d[2], .window = d[3]};
}
inline KernelDims to_dims(const CausalConvDims& d) {
  return {d.batch, d.seq, d.channels, d.window};
}

/// The dimensions of a recurrent scan (delta rule or Mamba-2), which keeps a (key_dim, value_dim)
/// state for each value head. Consecutive value heads share a key head. In Mamba-2, the key heads
/// are the groups, key_dim is the state size and value_dim is the head dimension.
struct ScanDims {
  std::int64_t batch = 0, seq = 0, key_heads = 0, value_heads = 0, key_dim = 0, value_dim = 0;
  /// The number of decay factors per token and value head: 1, or key_dim in Kimi Delta Attention
  /// (KDA).
  std::int64_t decays = 1;
};
inline ScanDims scan_dims(const Kernel& kernel) {
  const auto& d = kernel.dims;
  return {d[0], d[1], d[2], d[3], d[4], d[5], d[6]};
}
inline KernelDims to_dims(const ScanDims& d) {
  return {d.batch, d.seq, d.key_heads, d.value_heads, d.key_dim, d.value_dim, d.decays};
}

/// The chunk lengths, in tokens, that the GPU kernels use for delta-rule linear attention
/// (DeltaNet) and for Mamba-2.
inline constexpr std::int64_t kDeltaRuleChunk = 64, kMambaChunk = 128;

/// The dimensions of the sparse attention kernels. All of these kernels are causal, with the last
/// query aligned to the last key. All heads share one key vector of head_dim elements per token,
/// whose first value_dim elements also serve as the value.
///
/// For the kernels of the indexer, which scores the keys, `heads` is the indexer's head count and
/// `value_dim` is unused. The key selection kernel (choose_keys) uses neither `heads` nor
/// `head_dim`.
struct SparseDims {
  std::int64_t batch = 0, queries = 0, keys = 0;
  std::int64_t chosen = 0;  ///< the number of keys that each query attends to
  std::int64_t heads = 0, head_dim = 0, value_dim = 0;

  /// Returns the number of (query, key) pairs that the causal mask allows.
  double causal_pairs() const;
  /// Returns the number of (query, selected key) pairs. Every query counts min(chosen, keys) keys,
  /// even an early query for which the causal mask allows fewer.
  double chosen_pairs() const;
};
inline SparseDims sparse_dims(const Kernel& kernel) {
  const auto& d = kernel.dims;
  return {d[0], d[1], d[2], d[3], d[4], d[5], d[6]};
}
inline KernelDims to_dims(const SparseDims& d) {
  return {d.batch, d.queries, d.keys, d.chosen, d.heads, d.head_dim, d.value_dim};
}

/// These functions return the FLOPs and the memory traffic of a token-mixer kernel
/// (KernelFamily::kMixer), such as a recurrent scan or sparse attention. A scan's FLOPs are those
/// of the GEMMs in its chunked algorithm; its backward pass has twice as many.
Flops mixer_flops(const Kernel& kernel);
Bytes mixer_bytes(const Kernel& kernel);

}  // namespace stepcast
