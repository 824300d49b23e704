// MoE routing: selects each token's experts and routing weights, permutes the tokens into rows
// grouped by expert, and reverses the permutation.
//
// The experts' input buffer has `capacity` rows per expert, and each row holds one token. The rows
// of expert e start at row e * capacity. An expert accepts tokens in order until its rows are full.
// A token's "slots" are its row indices in this buffer, one per selected expert, highest-scoring
// expert first. A slot of -1 means that the expert was full and dropped the token, which then gets
// no output and no gradient from that expert.
//
// The kernels' element type T is float, Bf16 or Fp16; arithmetic is fp32.
#pragma once

#include <cstdint>

namespace stepcast {

struct RouteShape {
  std::int64_t tokens = 0;
  std::int64_t experts = 0;
  std::int64_t chosen = 0;    ///< experts per token (top-k)
  std::int64_t capacity = 0;  ///< maximum number of tokens per expert
  /// If true, an expert's score is the sigmoid of its logit. If false, the scores are the softmax
  /// over all experts.
  bool sigmoid = false;
  bool normalised = false;  ///< divide the chosen experts' scores by their sum
  float scale = 1;          ///< multiplies the routing weights
  /// Group-limited MoE routing: the experts are split into `groups` consecutive groups, and a token
  /// may use only the best `chosen_groups` of them. A group's score is the sum of its k highest
  /// expert scores, where k is counted().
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
