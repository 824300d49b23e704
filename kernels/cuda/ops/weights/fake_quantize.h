// Fake quantization on a GPU, for quantization-aware training. T is float, Bf16 or Fp16.
#pragma once

#include "kernels/cuda/ops/device_context.h"

namespace stepcast::cuda {

/// Rounds each of `count` elements to the nearest multiple of its group's largest magnitude divided
/// by `levels`. A group has `group` consecutive elements; the last may be shorter. y may be x.
template <typename T>
void fake_quantize(std::int64_t count, std::int64_t group, float levels, const T* x, T* y,
                   DeviceContext& context);

}  // namespace stepcast::cuda
