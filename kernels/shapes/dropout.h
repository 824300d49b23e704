// The end of a transformer sublayer: y = residual + dropout(x + bias).
//
// Whether an element is dropped depends only on the seed and on its index in the unsharded tensor.
// The mask is therefore never stored: the backward pass regenerates it. Tensor-parallel,
// sequence-parallel and single-rank runs drop the same elements.
#pragma once

#include <cstdint>

namespace stepcast {

/// One random number per element from Philox-4x32-10 [Salmon et al. 2011, Parallel Random Numbers:
/// As Easy as 1, 2, 3], counter = element index / 4, key = seed. There is one seed per layer, step
/// and call site.
struct Dropout {
  double probability = 0;  ///< in [0, 1); what is kept is scaled by 1 / (1 - probability)
  std::uint64_t seed = 0;
};

/// A rank's dense shard (rows, cols) of a global matrix of width global_cols. Rows come in blocks
/// of rows_per_block (0: one block): local row r is global row first_row + (r / rows_per_block) *
/// block_stride + r % rows_per_block. Sequence-parallel ranks hold S / tp tokens of each sequence:
/// rows_per_block = S / tp, block_stride = S, first_row = rank * S / tp.
struct DropoutShape {
  std::int64_t rows = 0;
  std::int64_t cols = 0;
  std::int64_t rows_per_block = 0;
  std::int64_t block_stride = 0;
  std::int64_t first_row = 0;
  std::int64_t first_col = 0;
  std::int64_t global_cols = 0;  ///< 0: cols

  /// Returns the index of element (r, 0) in the global matrix.
  std::uint64_t index_of_row(std::int64_t r) const;
};

/// Returns the threshold at or above which an element's 32-bit random number keeps the element.
std::uint32_t dropout_threshold(double probability);

}  // namespace stepcast
