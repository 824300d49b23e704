// The CPU kernels of kernels/shapes/softmax.h.
#pragma once

#include <cstdint>

#include "kernels/shapes/softmax.h"

namespace stepcast::cpu {

/// p = softmax(scale * scores) over the keys seen, 0 for the others; p may be scores. A query that
/// sees nothing gets zeros.
template <typename T>
void softmax_forward(const SoftmaxShape& shape, const T* scores, T* p);

/// dscores = scale * p * (dp - sum of p * dp); dscores may be dp. Overwrites.
template <typename T>
void softmax_backward(const SoftmaxShape& shape, const T* p, const T* dp, T* dscores);

}  // namespace stepcast::cpu
