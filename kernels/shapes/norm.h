// Layer norm and RMS norm over the last dimension. The backward passes compute their statistics
// again from x, so that nothing but x is kept between the passes.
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
