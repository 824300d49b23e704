// Internal to pooling (the public header is pooling.h): fast paths for the common windows that
// halve both dimensions of a plane, 3 x 3 with padding 1 and 2 x 2 without padding. Two adjacent
// outputs correspond to a 2 x 4 block of x. The windows that overlap a block are known at compile
// time, and its rows are read 16 bytes at a time.
#pragma once

#include "kernels/cuda/ops/pooling.h"

namespace stepcast::cuda {

/// Returns whether `shape` is such a pooling with complete blocks. All pointers must be 16-byte
/// aligned.
bool halves(const PoolingShape& shape);

void max_forward_halving(const PoolingShape& shape, const float* x, float* y,
                         DeviceContext& context);
void max_backward_halving(const PoolingShape& shape, const float* x, const float* dy, float* dx,
                          DeviceContext& context);
void average_forward_halving(const PoolingShape& shape, const float* x, float* y,
                             DeviceContext& context);
void average_backward_halving(const PoolingShape& shape, const float* dy, float* dx,
                              DeviceContext& context);

}  // namespace stepcast::cuda
