// Scale, mask and softmax of the scores of unfused attention.
#pragma once

#include <cstdint>

namespace stepcast {

/// Shape of the softmax in unfused attention. Scores and probabilities are dense
/// (matrices, queries, keys); a matrix is one head of one sequence.
struct SoftmaxShape {
  std::int64_t matrices = 0;
  std::int64_t queries = 0;
  std::int64_t keys = 0;
  /// Whether a causal mask applies: query i attends to keys 0 .. i + keys - queries, so the last
  /// query attends to all keys.
  bool causal = false;
  float scale = 1;  ///< multiplies the attention scores before the softmax

  /// Returns the number of keys that query `i` of a matrix attends to.
  std::int64_t seen(std::int64_t i) const {
    if (!causal) return keys;
    const std::int64_t count = i + keys - queries + 1;
    return count < 0 ? 0 : count;
  }
};

}  // namespace stepcast
