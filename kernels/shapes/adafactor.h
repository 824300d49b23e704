// Adafactor [Shazeer and Stern 2018, algorithm 4] stores only the row and column sums of a matrix's
// second moments. Ranks that shard a matrix all-reduce these sums between the kernels factor_sums
// and factor_direction.
#pragma once

#include <cstdint>

#include "kernels/shapes/optimizer.h"

namespace stepcast {

/// Adafactor's epsilon, which is added to every squared gradient so that an all-zero row of the
/// gradient does not cause a division by zero.
inline constexpr float kLeastSquare = 1e-30F;

/// Returns the decay rate of Adafactor's second moments at `step` (from 1): 1 - step^-0.8.
float adafactor_decay(std::int64_t step);

/// Returns the factor by which Adafactor scales its update direction: max(1e-3, RMS(weights)) /
/// max(1, RMS(direction)). `elements` is the size of the unsharded tensor.
float adafactor_ratio(const LambNorms& norms, std::int64_t elements);

struct FactoredShape {
  std::int64_t rows = 0, columns = 0;
};

}  // namespace stepcast
