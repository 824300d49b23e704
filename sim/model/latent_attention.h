// Multi-head latent attention (MLA): queries, keys and values are projected from low-rank latent
// vectors (DeepSeek-V2, section 2.1).
#pragma once

#include <cstdint>

namespace stepcast {

struct LatentAttention {
  /// Width of the query latent; 0: queries are projected directly from the hidden state.
  std::int64_t query_rank = 0;
  std::int64_t key_value_rank = 0;  ///< width of the KV latent; 0: ordinary attention
  std::int64_t head_dim = 0;  ///< the query and key elements per head to which RoPE is not applied
  /// The number of query and key elements per head to which RoPE is applied. All heads share this
  /// part of the key.
  std::int64_t rotary_head_dim = 0;
  std::int64_t value_head_dim = 0;

  bool is_used() const { return key_value_rank > 0; }
  bool operator==(const LatentAttention&) const = default;
};

}  // namespace stepcast
