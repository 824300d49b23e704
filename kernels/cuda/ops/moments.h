// GPU kernels of optimizers whose state is smaller than two floats per weight. They compute the
// same results as the CPU kernels in kernels/cpu/optimizers/ (adam_8bit.h, adafactor.h, and
// optimizer.h for momentum and frozen_adam). Weights, gradients and update directions are fp32,
// except where a template parameter gives their type.
#pragma once

#include <vector>

#include "kernels/cuda/ops/optimizer.h"
#include "kernels/shapes/adafactor.h"
#include "kernels/shapes/adam_8bit.h"

namespace stepcast::cuda {

/// The tables that map the bytes of 8-bit Adam's first and second moments to floats, in device
/// memory.
class DeviceByteScales {
 public:
  explicit DeviceByteScales(DeviceContext& /*context*/)
      : scales_(std::vector{byte_scale(true), byte_scale(false)}) {}
  const ByteScale* data() const { return scales_.data(); }

 private:
  DeviceArray<ByteScale> scales_;
};

/// Applies one 8-bit Adam update. `moments` points to device memory.
template <typename G>
void adam_8bit(const Adam& settings, const Clip& clip, const QuantizeShape& shape,
               const DeviceByteScales& scales, const G* gradient, float* weights,
               const ByteMoments& moments, DeviceContext& context);

void factor_sums(const FactoredShape& shape, const float* gradient, float* row_sums,
                 float* column_sums, DeviceContext& context);

/// Updates Adafactor's row and column moments and overwrites `gradient` with the update direction.
/// Writes two floats to `norms`: the squared norms of the weights and of the direction.
void factor_direction(const FactoredShape& shape, std::int64_t step, bool splits_rows,
                      const float* weights, const float* row_sums, const float* column_sums,
                      float* row_moments, float* column_moments, float* gradient, float* norms,
                      DeviceContext& context);

void frozen_adam(const Adam& settings, std::int64_t n, const float* moment1, const float* moment2,
                 float* weights, DeviceContext& context);

template <typename G, typename D>
void momentum(const Sgd& settings, const Clip& clip, std::int64_t n, const G* gradient, float* u,
              D* direction, DeviceContext& context);

/// Scales the vector x to unit L2 norm: y = x / |x|, or 0 if x is 0.
template <typename T>
void normalize(std::int64_t n, const T* x, T* y, DeviceContext& context);

/// Applies an optimizer update to n weights: w = decay * w - step * ratio * direction. The ratio is
/// 1 if `norms` is null. Otherwise it is adafactor_ratio() of `norms`, the squared norms of the
/// weights and of the direction, for a tensor of `elements` elements.
template <typename D>
void apply_direction(float step, float decay, const float* norms, std::int64_t elements,
                     std::int64_t n, const D* direction, float* weights, DeviceContext& context);

}  // namespace stepcast::cuda
