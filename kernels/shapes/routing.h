// MoE routing: selects each token's experts and weights, and permutes tokens into rows grouped by
// expert and back.
//
// The experts' input buffer has one row per routed token, and `capacity` rows per expert; those of
// expert e start at e * capacity. An expert accepts tokens in order until it is full. A token's
// slots are its row indices in this buffer, best expert first. A slot is -1 if the expert was full:
// the token is dropped there, with no output and no gradient.
//
// T is float, Bf16 or Fp16; arithmetic is fp32.
#pragma once

#include <cstdint>

namespace stepcast {

struct RouteShape {
  std::int64_t tokens = 0;
  std::int64_t experts = 0;
  std::int64_t chosen = 0;    ///< experts per token (top-k)
  std::int64_t capacity = 0;  ///< maximum number of tokens per expert
  bool sigmoid = false;       ///< score is the sigmoid of the logit, not the softmax over experts
  bool normalised = false;    ///< divide the chosen experts' scores by their sum
  float scale = 1;            ///< multiplies the routing weights
  /// Group-limited MoE routing: the experts are split into `groups` consecutive groups, and a token
  /// may use only the best `chosen_groups` of them. A group is ranked by the sum of its counted()
  /// highest expert scores.
  std::int64_t groups = 1, chosen_groups = 1;

  /// Returns the number of top expert scores that are summed to rank a group of experts in
  /// group-limited routing.
  constexpr std::int64_t counted() const {
    return chosen > chosen_groups ? chosen / chosen_groups : 1;
  }
};

/// The epsilon that is added to the sum of a token's router scores before they are divided by it,
/// since sigmoid scores may all be 0.
inline constexpr float kLeastScore = 1e-20F;

struct DispatchShape {
  std::int64_t tokens = 0;
  std::int64_t width = 0;   ///< elements per token (hidden size)
  std::int64_t chosen = 0;  ///< experts per token (top-k)
  std::int64_t rows = 0;    ///< token capacity of the experts' input buffer, over all experts
};

}  // namespace stepcast
