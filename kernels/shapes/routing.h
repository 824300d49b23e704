// Mixtures of experts: which experts a token goes to and with which weight, and tokens as rows that
// lie expert by expert, there and back.
//
// Every expert has as many rows, expert e those from e capacity on. It takes tokens in their order
// until its rows are full. A token's slots are its rows at its experts, the best expert first; -1
// where the expert was full: such a token is dropped there, which gives and takes nothing.
//
// T is float, Bf16 or Fp16; arithmetic is fp32.
#pragma once

#include <cstdint>

namespace stepcast {

struct RouteShape {
  std::int64_t tokens = 0;
  std::int64_t experts = 0;
  std::int64_t chosen = 0;    ///< experts of a token
  std::int64_t capacity = 0;  ///< rows of an expert
  bool sigmoid = false;       ///< of a logit, as its score; else the softmax over all experts
  bool normalised = false;    ///< scores of the chosen ones are divided by their sum
  float scale = 1;            ///< of the weights
  /// Experts fall into so many groups, in their order, and those of a token lie in
  /// `chosen_groups` of them: where the best scores, so many as a group gets experts in the mean,
  /// add up to the most.
  std::int64_t groups = 1, chosen_groups = 1;

  /// Scores of a group that count for it.
  constexpr std::int64_t counted() const {
    return chosen > chosen_groups ? chosen / chosen_groups : 1;
  }
};

/// Added to the sum of scores before they are divided by it: sigmoids may all be 0.
inline constexpr float kLeastScore = 1e-20F;

struct DispatchShape {
  std::int64_t tokens = 0;
  std::int64_t width = 0;   ///< elements of a row
  std::int64_t chosen = 0;  ///< slots of a token
  std::int64_t rows = 0;    ///< of all experts
};

}  // namespace stepcast
