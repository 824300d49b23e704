// Kernel models for FP32 and TF32 on a GPU whose profile has none. All are graded assumed.
#pragma once

#include <optional>

#include "sim/cost/device_profile.h"

namespace stepcast {

// These functions return an assumed timing model of FP32 or TF32 kernels. Each returns nothing for
// any other dtype, or if the model cannot be derived.

std::optional<GemmModel> assumed_gemm(const DeviceProfile& profile, const Device& device,
                                      Dtype dtype);

std::optional<ConvolutionModel> assumed_convolution(const DeviceProfile& profile, Dtype dtype);

/// Returns the model of SDPA's memory-efficient kernel, since FlashAttention needs 16 bits.
std::optional<AttentionModel> assumed_attention(const DeviceProfile& profile, const Device& device,
                                                Dtype dtype);

}  // namespace stepcast
