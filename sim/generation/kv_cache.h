// The KV cache space that a sequence occupies. As in vLLM's hybrid KV cache manager, a layer with a
// sliding window keeps only that window, and a recurrent layer has a state of a fixed size.
#pragma once

#include <algorithm>
#include <cstdint>

namespace stepcast {

/// Describes how much KV cache space a model's sequences need. Space is measured in cache tokens.
/// One cache token is the size of one token's keys and values in all attention layers.
struct CacheUse {
  double windowed_share = 0;  ///< the fraction of a token's bytes in sliding-window layers
  std::int64_t window = 0;
  double state = 0;  ///< the size of one sequence's state in all recurrent layers

  /// Returns the cache tokens that `tokens` consecutive tokens occupy.
  double of_tokens(double tokens) const {
    return tokens - windowed_share * std::max(tokens - static_cast<double>(window), 0.0);
  }
  double of_sequence(double tokens) const { return of_tokens(tokens) + state; }
};

}  // namespace stepcast
