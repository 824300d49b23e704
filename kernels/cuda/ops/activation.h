// Activations and SwiGLU on a GPU: kernels/cpu/activation.h says what they compute and what may
// alias. T is float, Bf16 or Fp16, arithmetic is fp32; one pass over memory each. The preceding
// GEMM adds the bias.
#pragma once

#include "kernels/cuda/ops/device_context.h"
#include "kernels/shapes/activation.h"

namespace stepcast::cuda {

/// y = activation(x); y may be x.
template <typename T>
void activation_forward(const ActivationShape& shape, const T* x, T* y, DeviceContext& context);

/// dx = dy * activation'(x); dx may be dy.
template <typename T>
void activation_backward(const ActivationShape& shape, const T* x, const T* dy, T* dx,
                         DeviceContext& context);

/// y = silu(gate) * up; y (rows, cols), dense.
template <typename T>
void swiglu_forward(const SwigluShape& shape, const T* gate, const T* up, T* y,
                    DeviceContext& context);

/// Overwrites dgate and dup, which may be gate and up.
template <typename T>
void swiglu_backward(const SwigluShape& shape, const T* gate, const T* up, const T* dy, T* dgate,
                     T* dup, DeviceContext& context);

}  // namespace stepcast::cuda
