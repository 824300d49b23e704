// The distillation loss on a GPU; kernels/cpu/divergence.h defines the results. T is float, Bf16 or
// Fp16, and statistics are fp32. All pointers are device memory.
#pragma once

#include "kernels/cuda/ops/device_context.h"
#include "kernels/shapes/divergence.h"

namespace stepcast::cuda {

/// The dense logits (tokens, columns) of both models, and their row maxima over all ranks.
template <typename T>
struct DivergenceInputs {
  DivergenceShape shape;
  const T *student = nullptr, *teacher = nullptr;
  DivergenceMaxima maxima;
};

/// Overwrites `sums` (3, tokens) with the per-token sums over this rank's vocabulary shard.
template <typename T>
void divergence_sums(const DivergenceInputs<T>& inputs, float* sums, DeviceContext& context);

/// Overwrites `gradient` with `scale` times the gradient of the student's logits, and with 0 in
/// padding columns. `sums` is all-reduced. `gradient` may alias the student's logits.
template <typename T>
void divergence_gradient(const DivergenceInputs<T>& inputs, const float* sums, float scale,
                         T* gradient, DeviceContext& context);

/// Writes or adds `scale` times the loss of all tokens to *loss, summed in fp64.
void divergence_loss(const DivergenceShape& shape, const float* sums, double scale, bool add,
                     float* loss, DeviceContext& context);

}  // namespace stepcast::cuda
