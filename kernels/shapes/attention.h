// Fused attention: softmax(scale * q k') v in tiles, so that the score matrix is never materialized
// [Dao 2023, FlashAttention-2, algorithms 1 and 2]. Besides the result, the forward pass saves one
// log-sum-exp per query and head, from which the backward pass recomputes the probabilities.
//
// Unfused attention is built from gemm.h (batches of heads) and softmax.h.
#pragma once

#include <cstdint>

namespace stepcast {

struct AttentionShape {
  std::int64_t batch = 0;     ///< sequences
  std::int64_t heads = 0;     ///< query heads
  std::int64_t kv_heads = 0;  ///< of keys and values; divides heads: query head h reads key head
                              ///< h / (heads / kv_heads)
  std::int64_t queries = 0;   ///< query tokens per sequence
  std::int64_t keys = 0;      ///< key tokens per sequence
  std::int64_t head_dim = 0;
  std::int64_t value_dim = 0;  ///< head_dim of v and the result; 0: same as head_dim
  std::int64_t window = 0;     ///< sliding window: a causal query sees its last N keys; 0: all
  bool causal = false;  ///< query i sees keys 0 .. i + keys - queries: the last query sees them all
  float scale = 1;      ///< usually 1 / sqrt(head_dim)

  std::int64_t values() const { return value_dim > 0 ? value_dim : head_dim; }
};

/// Strided view of the heads of q, k, v or the result: element (sequence b, token t, head h, i) is
/// data[b * sequence + t * token + h * head + i]. For a fused QKV projection with one row (q0 ..
/// qn, k0 .. km, v0 .. vm) of width W per token: token = W, sequence = tokens * W, head = head_dim,
/// and data points to q0, k0 or v0.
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

}  // namespace stepcast
