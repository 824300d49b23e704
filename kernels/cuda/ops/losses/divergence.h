// The distillation loss on a GPU; kernels/cpu/divergence.h defines the results. T is float, Bf16 or
// Fp16, and statistics are fp32. All pointers are device memory.
#pragma once

#include "kernels/cuda/ops/device_context.h"
#include "kernels/shapes/divergence.h"

namespace stepcast::cuda {

/// The inputs of the distillation loss: the student's and the teacher's logits, each a contiguous
/// (tokens, columns) matrix, and each token's maximum logit across all vocabulary shards.
template <typename T>
struct DivergenceInputs {
  DivergenceShape shape;
  const T *student = nullptr, *teacher = nullptr;
  DivergenceMaxima maxima;
};

/// Overwrites `sums` (3, tokens) with the three per-token sums that the KL divergence needs (see
/// kernels/cpu/divergence.h), taken over this rank's vocabulary shard.
template <typename T>
void divergence_sums(const DivergenceInputs<T>& inputs, float* sums, DeviceContext& context);

/// Overwrites `gradient` with `scale` times the gradient of the loss with respect to the student's
/// logits. Padding columns get 0. `sums` must be the all-reduced output of divergence_sums().
/// `gradient` may alias the student's logits.
template <typename T>
void divergence_gradient(const DivergenceInputs<T>& inputs, const float* sums, float scale,
                         T* gradient, DeviceContext& context);

/// Sums the distillation loss over all tokens in fp64 and multiplies it by `scale`. Stores the
/// result in *loss, or adds it to *loss if `add` is set.
void divergence_loss(const DivergenceShape& shape, const float* sums, double scale, bool add,
                     float* loss, DeviceContext& context);

}  // namespace stepcast::cuda
