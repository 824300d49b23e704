// Sign compression of gradients on a GPU; kernels/shapes/compression.h defines the results.
#pragma once

#include "kernels/cuda/ops/device_context.h"
#include "kernels/shapes/compression.h"

namespace stepcast::cuda {

void pack_signs(const QuantizeShape& shape, const float* x, std::uint8_t* codes, float* scales,
                DeviceContext& context);

/// Decompresses sign bits: overwrites each element of x with the scale of its quantization block,
/// negated if its bit in `codes` is clear.
void unpack_signs(const QuantizeShape& shape, const std::uint8_t* codes, const float* scales,
                  float* x, DeviceContext& context);

}  // namespace stepcast::cuda
