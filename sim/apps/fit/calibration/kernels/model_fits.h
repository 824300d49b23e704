// Fits the time models of attention and convolution kernels; gemm_fit.h fits GEMMs. The default
// priors are wide enough to cover CPUs as well as GPUs. A prior in the argument `known` replaces
// the default prior of the same name.
#pragma once

#include <vector>

#include "sim/apps/fit/calibration/kernels/kernel_fit.h"

namespace stepcast {

/// Fits an attention model with one efficiency for each head dimension. The factors for causal
/// masks and for the backward pass are fitted only if `timed` has such kernels.
AttentionModel fit_attention_model(const Device& device, const std::vector<TimedKernel>& timed,
                                   Dtype dtype, const std::vector<Prior>& known = {});

/// Fits a convolution model: the efficiencies of forward, dgrad and wgrad, the penalties for few
/// channels and pixels, and the speedup of Winograd's algorithm for filters that allow it. A pass
/// without timings gets the efficiency of the forward pass.
ConvolutionModel fit_convolution_model(const Device& device, const std::vector<TimedKernel>& timed,
                                       Dtype dtype, const std::vector<Prior>& known = {});

}  // namespace stepcast
