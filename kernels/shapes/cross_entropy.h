// Cross-entropy of logits, unsharded or vocabulary-parallel.
//
// The parallel form is that of Megatron-LM (Shoeybi et al. 2019, section 3), with an all-reduce
// after each of the first two steps; a single rank runs the same steps without communication:
//   1. row_maxima          m[t]                         reduce with maximum
//   2. exp_sums            sums[t] and picked[t]        reduce with sum
//   3. losses              log(sums[t]) - picked[t]
//   backward               from m and sums, without communication
#pragma once

#include <cstdint>

namespace stepcast {

/// Shape of a vocabulary-parallel cross-entropy. This rank holds the logits of token IDs first ..
/// last - 1 as a dense matrix (tokens, last - first). The targets (tokens) index the full
/// vocabulary. A negative target is ignored: its loss and gradient are 0.
struct CrossEntropyShape {
  std::int64_t tokens = 0;
  std::int32_t first = 0;
  std::int32_t last = 0;

  std::int64_t columns() const { return last - first; }
  bool holds(std::int32_t target) const { return target >= first && target < last; }
};

}  // namespace stepcast
