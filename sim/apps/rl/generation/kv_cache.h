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
  /// The size of one sequence's state in all recurrent layers, expressed as the number of tokens
  /// whose KV cache is equally large.
  double state = 0;

  /// Returns the KV cache space of `tokens` consecutive tokens, in units of one token's keys and
  /// values in all attention layers. It is less than `tokens` if sliding-window layers have dropped
  /// old tokens.
  double of_tokens(double tokens) const {
    return tokens - windowed_share * std::max(tokens - static_cast<double>(window), 0.0);
  }
  double of_sequence(double tokens) const { return of_tokens(tokens) + state; }
};

}  // namespace stepcast
