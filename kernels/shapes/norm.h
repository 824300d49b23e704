// Layer norm and RMS norm over the last dimension. The backward passes recompute the statistics
// from x, so only x is saved.
#pragma once

#include <cstdint>

namespace stepcast {

/// x, y and their gradients (rows, cols), dense; gain, bias and their gradients (cols).
struct NormShape {
  std::int64_t rows = 0;
  std::int64_t cols = 0;
  float epsilon = 1e-5f;
};

}  // namespace stepcast
