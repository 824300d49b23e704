// The CPU kernels of kernels/shapes/adafactor.h.
#pragma once

#include <cstdint>

#include "kernels/cpu/optimizer.h"
#include "kernels/shapes/adafactor.h"

namespace stepcast::cpu {

/// Computes row_sums (rows) and column_sums (columns) of the squared gradient (rows, columns).
void factor_sums(const FactoredShape& shape, const float* gradient, float* row_sums,
                 float* column_sums);

/// Updates the moments from the sums, and divides the gradient by the square root of the factored
/// second moment: row moment x column moment / total. The total is the sum over columns if the rank
/// holds a shard of the rows, otherwise the sum over rows.
LambNorms factor_direction(const FactoredShape& shape, std::int64_t step, bool splits_rows,
                           const float* weights, const float* row_sums, const float* column_sums,
                           float* row_moments, float* column_moments, float* gradient);

}  // namespace stepcast::cpu
