// Shapes of the elementwise kernels that copy, add or scale tensors.
#pragma once

#include <cstdint>

namespace stepcast {

/// Shape of a strided copy of a (rows, cols) submatrix, used to split or concatenate tensors along
/// the last dimension.
struct CopyShape {
  std::int64_t rows = 0;
  std::int64_t cols = 0;
  std::int64_t from_stride = 0;  ///< row stride of the source, in elements
  std::int64_t to_stride = 0;
};

}  // namespace stepcast
