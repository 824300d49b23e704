// The CPU kernels of kernels/shapes/dropout.h.
#pragma once

#include <cstdint>

#include "kernels/shapes/dropout.h"

namespace stepcast {

/// Random words of a counter and key: the generator itself, for tests and other users.
void philox(std::uint64_t counter, std::uint64_t key, std::uint32_t words[4]);

namespace cpu {

/// bias (cols) and residual (rows, cols) may be null; y may be x or residual.
template <typename T>
void residual_dropout_forward(const DropoutShape& shape, const Dropout& dropout, const T* x,
                              const T* bias, const T* residual, T* y);

/// dx = dy where the element was kept, scaled as it was, else 0; overwrites; dx may be dy. Adds the
/// column sums of dx to dbias, unless it is null. The gradient of the residual is dy itself.
template <typename T>
void residual_dropout_backward(const DropoutShape& shape, const Dropout& dropout, const T* dy,
                               T* dx, float* dbias);

}  // namespace cpu
}  // namespace stepcast
