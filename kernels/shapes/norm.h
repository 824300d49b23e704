// Layer norm and RMS norm over the last dimension. The backward passes recompute the statistics
// from x, so only x is saved.
#pragma once

#include <cstdint>

namespace stepcast {

/// Shape of a layer norm or RMS norm. The input x, the output y and their gradients are dense
/// (rows, cols); the gain, the bias and their gradients are (cols).
struct NormShape {
  std::int64_t rows = 0;
  std::int64_t cols = 0;
  float epsilon = 1e-5f;
};

}  // namespace stepcast
