// The DPO loss on a GPU [Rafailov et al. 2023, equation 7]. All pointers are device memory.
#pragma once

#include "kernels/cuda/ops/device_context.h"

namespace stepcast::cuda {

/// The per-token softmax statistics that exp_rows() computes. `sums` is the sum of e^(logit -
/// maximum), and `picked` is the target's logit minus the maximum, so the token's log-probability
/// is picked - log(sums). Both arrays have shape (2 * pairs, tokens): row 2i is the chosen response
/// of preference pair i, and row 2i + 1 is the rejected response.
struct TokenStatistics {
  const float *sums = nullptr, *picked = nullptr;
};

struct PreferenceInputs {
  std::int64_t pairs = 0, tokens = 0;
  double beta = 0, scale = 1;
  TokenStatistics policy;
  /// The statistics of the reference model. If its pointers are null, the reference
  /// log-probabilities are taken to be 0.
  TokenStatistics reference;
};

/// Sums the DPO loss over all preference pairs in fp64 and multiplies it by inputs.scale. Stores
/// the result in *loss, or adds it to *loss if `add` is set. Overwrites `weights` (2 * pairs,
/// tokens) with the factor by which the backward pass must scale each token's cross-entropy
/// gradient.
void preference_loss(const PreferenceInputs& inputs, float* weights, bool add, float* loss,
                     DeviceContext& context);

}  // namespace stepcast::cuda
