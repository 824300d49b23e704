// Fallback time models of FP32 and TF32 kernels, for a GPU whose profile has none. They are marked
// Grade::kAssumed, since they were not measured on that GPU.
#pragma once

#include <optional>

#include "sim/cost/device_profile.h"

namespace stepcast {

// These functions derive a fallback timing model for FP32 or TF32 kernels that were not measured on
// this GPU. Each returns nullopt for any other dtype, or if the model cannot be derived.

std::optional<GemmModel> assumed_gemm(const DeviceProfile& profile, const Device& device,
                                      Dtype dtype);

std::optional<ConvolutionModel> assumed_convolution(const DeviceProfile& profile, Dtype dtype);

/// Returns a model of the memory-efficient kernel of PyTorch's SDPA, which runs FP32 attention
/// because FlashAttention requires 16-bit inputs.
std::optional<AttentionModel> assumed_attention(const DeviceProfile& profile, const Device& device,
                                                Dtype dtype);

}  // namespace stepcast
