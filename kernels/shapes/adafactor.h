// Adafactor [Shazeer and Stern 2018, algorithm 4]: of the second moments of a matrix only the sums
// of its rows and columns are kept. Ranks that share a matrix add up their sums in between.
#pragma once

#include <cstdint>

#include "kernels/shapes/optimizer.h"

namespace stepcast {

/// Added to every square, so that rows of zeros divide by something.
inline constexpr float kLeastSquare = 1e-30F;

/// Of the old sums that step `step`, from 1, keeps: 1 - step^-0.8.
float adafactor_decay(std::int64_t step);

/// A step goes along the direction, times this: the root mean square of the weights, but 1e-3 at
/// least, divided by that of the direction where the latter is above 1. `elements` are those of the
/// whole tensor.
float adafactor_ratio(const LambNorms& norms, std::int64_t elements);

struct FactoredShape {
  std::int64_t rows = 0, columns = 0;
};

}  // namespace stepcast
