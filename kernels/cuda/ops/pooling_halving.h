// Fast paths for 2D pooling that halves an image's height and width: 3 x 3 windows with padding 1,
// and 2 x 2 without padding. Two adjacent outputs correspond to a 2 x 4 tile of the input x. The
// windows that overlap a tile are known at compile time, and its rows are read 16 bytes at a time.
// This header is internal; the public one is pooling.h.
#pragma once

#include "kernels/cuda/ops/pooling.h"

namespace stepcast::cuda {

/// Returns whether the stride-2 pooling fast paths support `shape`: a 3 x 3 window with padding 1
/// or a 2 x 2 window without, an even height, and a width divisible by 4. The fast paths also need
/// all pointers to be 16-byte aligned.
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
