// Residual and dropout on a GPU: kernels/cpu/dropout.h says what they compute, draws the same
// elements and says what may alias. T is float, Bf16 or Fp16, arithmetic is fp32; one pass over
// memory, no mask.
#pragma once

#include "kernels/cuda/ops/device_context.h"
#include "kernels/shapes/dropout.h"

namespace stepcast::cuda {

/// bias (cols) and residual (rows, cols) may be null; y may be x or residual. Without them, the
/// function is its own backward pass.
template <typename T>
void residual_dropout_forward(const DropoutShape& shape, const Dropout& dropout, const T* x,
                              const T* bias, const T* residual, T* y, DeviceContext& context);

}  // namespace stepcast::cuda
