// Fused attention: softmax(scale * q k') v in tiles, so that the score matrix is never materialized
// [Dao 2023, FlashAttention-2, algorithms 1 and 2]. Besides the result, the forward pass saves one
// log-sum-exp per query and head, from which the backward pass recomputes the probabilities.
//
// Unfused attention is built from gemm.h (batches of heads) and softmax.h.
#pragma once

#include <cstdint>

namespace stepcast {

struct AttentionShape {
  std::int64_t batch = 0;     ///< number of sequences
  std::int64_t heads = 0;     ///< number of query heads
  std::int64_t kv_heads = 0;  ///< key/value heads; must divide `heads`. Query head h uses KV head
                              ///< h / (heads / kv_heads)
  std::int64_t queries = 0;   ///< query tokens per sequence
  std::int64_t keys = 0;      ///< key tokens per sequence
  std::int64_t head_dim = 0;
  std::int64_t value_dim = 0;  ///< head size of v and the output; 0: head_dim
  /// The sliding window size: each query attends to at most this many of the most recent keys. 0
  /// means no window.
  std::int64_t window = 0;
  /// Whether a causal mask applies: query i attends to keys 0 .. i + keys - queries, so the last
  /// query attends to all keys.
  bool causal = false;
  float scale = 1;  ///< multiplies the attention scores; usually 1 / sqrt(head_dim)

  std::int64_t values() const { return value_dim > 0 ? value_dim : head_dim; }
};

/// A strided view of attention's q, k, v or output. Element i of head h of token t of sequence b is
///   data[b * sequence + t * token + h * head + i]
/// For example, a fused QKV projection outputs W elements per token: all query heads, then all key
/// heads, then all value heads. Its three views have token = W, sequence = tokens * W and head =
/// head_dim, and `data` points to the first query, key or value head.
template <typename T>
struct HeadsView {
  T* data = nullptr;
  std::int64_t sequence = 0;
  std::int64_t token = 0;
  std::int64_t head = 0;

  T* at(std::int64_t b, std::int64_t t, std::int64_t h) const {
    return data + b * sequence + t * token + h * head;
  }
};

/// The largest head size that the GPU's fused attention supports.
inline constexpr std::int64_t kWidestGpuHead = 256;

}  // namespace stepcast
