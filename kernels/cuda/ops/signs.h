// Sign compression of gradients on a GPU; kernels/shapes/compression.h defines the results.
#pragma once

#include "kernels/cuda/ops/device_context.h"
#include "kernels/shapes/compression.h"

namespace stepcast::cuda {

void pack_signs(const QuantizeShape& shape, const float* x, std::uint8_t* codes, float* scales,
                DeviceContext& context);

/// Overwrites x.
void unpack_signs(const QuantizeShape& shape, const std::uint8_t* codes, const float* scales,
                  float* x, DeviceContext& context);

}  // namespace stepcast::cuda
