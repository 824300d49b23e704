// The CPU kernels of kernels/shapes/convolution.h.
#pragma once

#include <cstdint>

#include "kernels/shapes/convolution.h"

namespace stepcast::cpu {

/// Overwrites y, and may overwrite the workspace.
void convolution_forward(const ConvolutionShape& shape, const float* x, const float* weights,
                         float* y, float* workspace);

/// Gradient of the input. Overwrites dx, and may overwrite the workspace.
void convolution_dgrad(const ConvolutionShape& shape, const float* weights, const float* dy,
                       float* dx, float* workspace);

/// Gradient of the weights. Adds to dweights, and may overwrite the workspace.
void convolution_wgrad(const ConvolutionShape& shape, const float* x, const float* dy,
                       float* dweights, float* workspace);

}  // namespace stepcast::cpu
