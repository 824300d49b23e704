// The types and sizes of token mixers. A mixer is the block of a layer that combines information
// across tokens: attention, or a recurrent alternative such as Mamba-2.
#pragma once

#include <cstdint>

namespace stepcast {

/// Multi-head latent attention (MLA): queries, keys and values are projected from low-rank latent
/// vectors (DeepSeek-V2, section 2.1).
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

enum class Mixer : std::uint8_t { kAttention, kGatedDeltaNet, kKda, kMamba2, kNone };

/// Returns whether the mixer carries a state from token to token.
inline bool is_recurrent(Mixer mixer) {
  return mixer != Mixer::kAttention && mixer != Mixer::kNone;
}

/// The sizes of gated DeltaNet [Yang et al. 2024] and of Kimi Delta Attention [Kimi Team 2025].
struct DeltaRule {
  /// The number of query and key heads, or 0 if the model has no delta-rule layer.
  std::int64_t key_heads = 0;
  std::int64_t value_heads = 0;
  std::int64_t key_head_dim = 128, value_head_dim = 128;
  std::int64_t conv_window = 4;
  /// Whether KDA computes its output gate with one full-rank matrix instead of two low-rank
  /// factors.
  bool full_rank_gate = false;

  bool is_used() const { return key_heads > 0; }
  bool operator==(const DeltaRule&) const = default;
};

/// The sizes of Mamba-2 [Dao and Gu 2024].
struct Mamba2 {
  std::int64_t heads = 0;  ///< the number of heads, or 0 if the model has no Mamba-2 layer
  std::int64_t head_dim = 64;
  /// The number of head groups. The heads of a group share the state-space inputs B and C, and are
  /// normalized together.
  std::int64_t groups = 8;
  std::int64_t state_dim = 128;
  std::int64_t conv_window = 4;

  bool is_used() const { return heads > 0; }
  bool operator==(const Mamba2&) const = default;
};

/// The two-stage output projection of DeepSeek-V4's compressed attention. Each group of heads is
/// projected to `rank` elements, and the concatenated results are projected to the hidden size.
struct GroupedOutput {
  std::int64_t groups = 0;  ///< the number of head groups, or 0 without compressed attention
  std::int64_t rank = 1024;

  bool is_used() const { return groups > 0; }
  bool operator==(const GroupedOutput&) const = default;
};

/// The indexer of DeepSeek Sparse Attention, which selects the keys that each query attends to.
struct Indexer {
  std::int64_t heads = 0;  ///< the number of indexer heads, or 0 if the model has no indexer
  std::int64_t head_dim = 128;
  std::int64_t top_k = 2048;

  bool is_used() const { return heads > 0; }
  bool operator==(const Indexer&) const = default;
};

}  // namespace stepcast
