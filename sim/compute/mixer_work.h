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

/// A recurrence over whole sequences with a (key_dim, value_dim) state for each value head.
/// Consecutive value heads share a key head. In Mamba-2, the key heads are the groups, key_dim is
/// the state size and value_dim is the head dimension.
struct ScanDims {
  std::int64_t batch = 0, seq = 0, key_heads = 0, value_heads = 0, key_dim = 0, value_dim = 0;
  std::int64_t decays = 1;  ///< The decay rates per token and value head: 1, or key_dim in KDA.
};
inline ScanDims scan_dims(const Kernel& kernel) {
  const auto& d = kernel.dims;
  return {d[0], d[1], d[2], d[3], d[4], d[5], d[6]};
}
inline KernelDims to_dims(const ScanDims& d) {
  return {d.batch, d.seq, d.key_heads, d.value_heads, d.key_dim, d.value_dim, d.decays};
}

/// The chunk length, in tokens, of the GPU kernels of the delta rule and of Mamba-2.
inline constexpr std::int64_t kDeltaRuleChunk = 64, kMambaChunk = 128;

/// The dimensions of sparse attention's kernels. All are causal, and the last query sees the last
/// key. All heads share one key of head_dim, whose first value_dim elements are the value. The
/// indexer's kernels use its head count and no value_dim; choose_keys has no heads or head_dim.
struct SparseDims {
  std::int64_t batch = 0, queries = 0, keys = 0;
  std::int64_t chosen = 0;  ///< The keys that each query attends to.
  std::int64_t heads = 0, head_dim = 0, value_dim = 0;

  /// Returns the number of pairs of a query and a key that is not after it.
  double causal_pairs() const;
  /// Returns the number of (query, chosen key) pairs. Early queries count in full, although they
  /// see fewer keys.
  double chosen_pairs() const;
};
inline SparseDims sparse_dims(const Kernel& kernel) {
  const auto& d = kernel.dims;
  return {d[0], d[1], d[2], d[3], d[4], d[5], d[6]};
}
inline KernelDims to_dims(const SparseDims& d) {
  return {d.batch, d.queries, d.keys, d.chosen, d.heads, d.head_dim, d.value_dim};
}

/// Implement flops_of() and bytes_of() for this family. Scans count the GEMMs of their chunked
/// algorithms, and twice as many backward.
Flops mixer_flops(const Kernel& kernel);
Bytes mixer_bytes(const Kernel& kernel);

}  // namespace stepcast
