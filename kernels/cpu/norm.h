// The CPU kernels of kernels/shapes/norm.h.
#pragma once

#include <cstdint>

#include "kernels/shapes/norm.h"

namespace stepcast::cpu {

/// y = gain * (x - mean) / sqrt(variance + epsilon) + bias; the variance divides by cols. bias may
/// be null; y may be x.
template <typename T>
void layer_norm_forward(const NormShape& shape, const T* x, const T* gain, const T* bias, T* y);

/// Overwrites dx, or adds to it with add_dx; dx may be dy when it is overwritten. Always adds to
/// dgain and dbias; dbias may be null.
template <typename T>
void layer_norm_backward(const NormShape& shape, const T* x, const T* gain, const T* dy, T* dx,
                         bool add_dx, float* dgain, float* dbias);

/// y = gain * x / sqrt(mean of x^2 + epsilon) [Zhang and Sennrich 2019, equation 4]; y may be x.
template <typename T>
void rms_norm_forward(const NormShape& shape, const T* x, const T* gain, T* y);

/// As layer_norm_backward.
template <typename T>
void rms_norm_backward(const NormShape& shape, const T* x, const T* gain, const T* dy, T* dx,
                       bool add_dx, float* dgain);

}  // namespace stepcast::cpu
