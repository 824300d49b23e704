// Between the files of pooling (pooling.h is what others use): windows that halve a plane both
// ways, which are those of most networks, 3 x 3 with a padding of 1 and 2 x 2 without. Two results
// side by side belong to a block of 2 x 4 elements of x. Which windows a block has a part in is
// known to the compiler, and its rows are read 16 bytes at a time.
#pragma once

#include "kernels/cuda/ops/pooling.h"

namespace stepcast::cuda {

/// Whether this is such a pooling, with whole blocks; all pointers are at multiples of 16 bytes.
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
