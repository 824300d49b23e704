// Fake quantization on a GPU, for quantization-aware training. T is float, Bf16 or Fp16.
#pragma once

#include "kernels/cuda/ops/device_context.h"

namespace stepcast::cuda {

/// Fake-quantizes `count` elements: y = round(x / scale) * scale. Each group of `group` consecutive
/// elements has its own scale, max(|x|) / levels; the last group may be shorter. y may alias x.
template <typename T>
void fake_quantize(std::int64_t count, std::int64_t group, float levels, const T* x, T* y,
                   DeviceContext& context);

}  // namespace stepcast::cuda
