// Scale, mask and softmax of the scores of unfused attention.
#pragma once

#include <cstdint>

namespace stepcast {

/// Scores and probabilities (matrices, queries, keys), dense; a matrix is one head of one sequence.
struct SoftmaxShape {
  std::int64_t matrices = 0;
  std::int64_t queries = 0;
  std::int64_t keys = 0;
  bool causal = false;  ///< query i sees keys 0 .. i + keys - queries: the last query sees them all
  float scale = 1;      ///< of the scores, before the softmax

  /// Returns the number of keys that query `i` of a matrix attends to.
  std::int64_t seen(std::int64_t i) const {
    if (!causal) return keys;
    const std::int64_t count = i + keys - queries + 1;
    return count < 0 ? 0 : count;
  }
};

}  // namespace stepcast
