// Kernels that only move, add or scale.
#pragma once

#include <cstdint>

namespace stepcast {

/// A block of `rows` by `cols` elements inside wider rows, used to split or concatenate tensors
/// along the last dimension.
struct CopyShape {
  std::int64_t rows = 0;
  std::int64_t cols = 0;
  std::int64_t from_stride = 0;  ///< elements from row to row
  std::int64_t to_stride = 0;
};

}  // namespace stepcast
