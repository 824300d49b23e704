// Settings and helpers for optimizer updates on flat buffers of n parameters, and for gradient
// clipping. Parameters, moments and gradients are fp32. A kernel leaves the gradient unchanged
// unless its documentation states otherwise.
#pragma once

#include <cstdint>

namespace stepcast {

/// Hyperparameters of one AdamW update [Loshchilov and Hutter 2019, algorithm 2]. `step` counts
/// from 1.
struct Adam {
  float learning_rate = 1e-3f;
  float beta1 = 0.9f;
  float beta2 = 0.999f;
  float epsilon = 1e-8f;
  float weight_decay = 0;    ///< decoupled: w -= learning_rate * weight_decay * w
  float gradient_scale = 1;  ///< multiplies the gradient, for clipping and loss scaling
  std::int64_t step = 1;
};

/// Hyperparameters of SGD with momentum, as in PyTorch. Weight decay is first added to the gradient
/// g. Then, for the momentum buffer u and the weight w:
///   u = momentum * u + g
///   w -= learning_rate * u
struct Sgd {
  float learning_rate = 1e-2f;
  float momentum = 0.9f;
  float weight_decay = 0;
  float gradient_scale = 1;
};

/// Squared norms of a weight tensor and of its LAMB update direction.
struct LambNorms {
  double weights = 0;
  double direction = 0;
};

/// Returns LAMB's trust ratio: the norm of the weights divided by the norm of the update direction,
/// or 1 if either is 0.
float trust_ratio(const LambNorms& norms);

/// Returns the factor that clips a gradient of this norm to max_norm, or 1 if it is within the
/// limit. As in PyTorch's clip_grad_norm_: max_norm / (norm + 1e-6).
float clip_factor(double norm, double max_norm);

}  // namespace stepcast
