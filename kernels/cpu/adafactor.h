// The CPU kernels of kernels/shapes/adafactor.h.
#pragma once

#include <cstdint>

#include "kernels/cpu/optimizer.h"
#include "kernels/shapes/adafactor.h"

namespace stepcast::cpu {

/// row_sums (rows), column_sums (columns) of the squares of a gradient (rows, columns).
void factor_sums(const FactoredShape& shape, const float* gradient, float* row_sums,
                 float* column_sums);

/// Moves the moments towards the sums, and divides the gradient by the root of the second moment
/// that they stand for: row moment x column moment / sum of all. That sum is the columns' where the
/// rank has a part of the rows, else the rows'.
LambNorms factor_direction(const FactoredShape& shape, std::int64_t step, bool splits_rows,
                           const float* weights, const float* row_sums, const float* column_sums,
                           float* row_moments, float* column_moments, float* gradient);

}  // namespace stepcast::cpu
