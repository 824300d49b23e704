// Per-step constants shared by the GPU kernels of Adam and related optimizers.
#pragma once

#include <cuda_runtime.h>

#include <cmath>

#include "kernels/cuda/ops/optimizer.h"
#include "kernels/cuda/ops/primitives/launch.h"

namespace stepcast::cuda {

/// Adam's constants for one step, computed once on the host.
struct AdamFactors {
  float learning_rate, beta1, beta2, epsilon, decay, weight_decay, gradient_scale;
  float correction1, correction2;  ///< bias corrections: 1 / (1 - beta^step)

  explicit AdamFactors(const Adam& s)
      : learning_rate(s.learning_rate),
        beta1(s.beta1),
        beta2(s.beta2),
        epsilon(s.epsilon),
        decay(1 - s.learning_rate * s.weight_decay),
        weight_decay(s.weight_decay),
        gradient_scale(s.gradient_scale),
        correction1(correction(s.beta1, s.step)),
        correction2(correction(s.beta2, s.step)) {}

  static float correction(float beta, std::int64_t step) {
    return static_cast<float>(1 /
                              (1 - std::pow(static_cast<double>(beta), static_cast<double>(step))));
  }

  /// Updates Adam's moments m and v of one parameter, and returns its update direction, the
  /// bias-corrected m / (sqrt(v) + epsilon).
  __device__ float direction(float gradient, float& moment1, float& moment2) const {
    moment1 = beta1 * moment1 + (1 - beta1) * gradient;
    moment2 = beta2 * moment2 + (1 - beta2) * gradient * gradient;
    return moment1 * correction1 / (sqrtf(moment2 * correction2) + epsilon);
  }
};

__device__ __forceinline__ float factor_of(const Clip& clip) {
  if (clip.square == nullptr || clip.largest_norm <= 0) return 1;
  const double factor = clip.largest_norm / sqrt(static_cast<double>(*clip.square));
  return factor < 1 ? static_cast<float>(factor) : 1.0F;
}

}  // namespace stepcast::cuda
