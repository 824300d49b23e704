// Fused bias, dropout and residual add at the end of a transformer sublayer: y = residual +
// dropout(x + bias).
//
// Whether an element is dropped depends only on the seed and on its index in the unsharded tensor.
// The mask is therefore never stored: the backward pass regenerates it. Tensor-parallel,
// sequence-parallel and single-rank runs drop the same elements.
#pragma once

#include <cstdint>

namespace stepcast {

/// Dropout settings. The mask takes one random number per element from Philox-4x32-10 [Salmon et
/// al. 2011, Parallel Random Numbers: As Easy as 1, 2, 3], with counter = element index / 4 and key
/// = seed. There is one seed per layer, step and call site.
struct Dropout {
  /// The probability of dropping an element, in [0, 1). Kept elements are scaled by 1 / (1 -
  /// probability).
  double probability = 0;
  std::uint64_t seed = 0;
};

/// Locates a rank's contiguous shard (rows, cols) of a dropout input within the unsharded matrix,
/// which has global_cols columns. The shard consists of groups of rows_per_block consecutive rows,
/// or of a single group if rows_per_block is 0. Local row r is the global row
///   first_row + (r / rows_per_block) * block_stride + r % rows_per_block
/// For example, a sequence-parallel rank holds S / tp of the S tokens of each sequence, so
///   rows_per_block = S / tp, block_stride = S, first_row = rank * S / tp
struct DropoutShape {
  std::int64_t rows = 0;
  std::int64_t cols = 0;
  std::int64_t rows_per_block = 0;
  std::int64_t block_stride = 0;
  std::int64_t first_row = 0;
  std::int64_t first_col = 0;
  std::int64_t global_cols = 0;  ///< columns of the unsharded matrix; 0: equal to cols

  /// Returns the flat index, in the unsharded matrix, of the first element of the shard's row r.
  std::uint64_t index_of_row(std::int64_t r) const;
};

/// Returns the threshold for the dropout mask: an element is kept if its 32-bit random number is at
/// least this value.
std::uint32_t dropout_threshold(double probability);

}  // namespace stepcast
