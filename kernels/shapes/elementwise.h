// Kernels that only move, add or scale.
#pragma once

#include <cstdint>

namespace stepcast {

/// A block of `rows` by `cols` elements inside wider rows: cuts a tensor along its last dimension,
/// or pastes it together again.
struct CopyShape {
  std::int64_t rows = 0;
  std::int64_t cols = 0;
  std::int64_t from_stride = 0;  ///< elements from row to row
  std::int64_t to_stride = 0;
};

}  // namespace stepcast
