// MoE routing: selects each token's experts and weights, and permutes tokens into rows grouped by
// expert and back.
//
// Every expert has `capacity` rows; those of expert e start at e * capacity. An expert accepts
// tokens in order until it is full. A token's slots are its rows at its experts, best expert first.
// A slot is -1 if the expert was full: the token is dropped there, with no output and no gradient.
//
// T is float, Bf16 or Fp16; arithmetic is fp32.
#pragma once

#include <cstdint>

namespace stepcast {

struct RouteShape {
  std::int64_t tokens = 0;
  std::int64_t experts = 0;
  std::int64_t chosen = 0;    ///< experts per token (top-k)
  std::int64_t capacity = 0;  ///< rows per expert
  bool sigmoid = false;       ///< score is the sigmoid of the logit, not the softmax over experts
  bool normalised = false;    ///< divide the chosen experts' scores by their sum
  float scale = 1;            ///< multiplies the routing weights
  /// Group-limited routing: the experts form `groups` consecutive groups, and a token's experts
  /// come from the `chosen_groups` groups whose counted() best scores have the largest sum.
  std::int64_t groups = 1, chosen_groups = 1;

  /// Returns the number of top scores that are summed to rank a group.
  constexpr std::int64_t counted() const {
    return chosen > chosen_groups ? chosen / chosen_groups : 1;
  }
};

/// Added to the sum of scores before they are divided by it: sigmoids may all be 0.
inline constexpr float kLeastScore = 1e-20F;

struct DispatchShape {
  std::int64_t tokens = 0;
  std::int64_t width = 0;   ///< elements per row
  std::int64_t chosen = 0;  ///< slots per token
  std::int64_t rows = 0;    ///< total over all experts
};

}  // namespace stepcast
