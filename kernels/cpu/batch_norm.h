// The CPU kernels of kernels/shapes/batch_norm.h.
#pragma once

#include <cstdint>

#include "kernels/shapes/batch_norm.h"

namespace stepcast::cpu {

/// y = gain * (x - mean) / sqrt(variance + epsilon) + bias; the variance divides by images *
/// pixels. Moves the running mean, and the running variance, towards those of this batch (the
/// unbiased variance, as in PyTorch, which needs more than one value per channel); both may be
/// null. y may be x.
void batch_norm_forward(const BatchNormShape& shape, const float* x, const float* gain,
                        const float* bias, float* y, float* running_mean, float* running_variance);

/// Overwrites dx, which may be dy; adds to dgain and dbias.
void batch_norm_backward(const BatchNormShape& shape, const float* x, const float* gain,
                         const float* dy, float* dx, float* dgain, float* dbias);

}  // namespace stepcast::cpu
