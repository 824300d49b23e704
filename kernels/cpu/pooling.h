// The CPU kernels of kernels/shapes/pooling.h.
#pragma once

#include <cstdint>

#include "kernels/shapes/pooling.h"

namespace stepcast::cpu {

void max_pooling_forward(const PoolingShape& shape, const float* x, float* y);

/// The gradient goes to the first of equal maxima, found again in x. Overwrites dx.
void max_pooling_backward(const PoolingShape& shape, const float* x, const float* dy, float* dx);

void average_pooling_forward(const PoolingShape& shape, const float* x, float* y);

/// Overwrites dx.
void average_pooling_backward(const PoolingShape& shape, const float* dy, float* dx);

}  // namespace stepcast::cpu
