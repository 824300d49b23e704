// The DPO loss on a GPU [Rafailov et al. 2023, equation 7]. All pointers are device memory.
#pragma once

#include "kernels/cuda/ops/device_context.h"

namespace stepcast::cuda {

/// The statistics that exp_rows() leaves for each token: its log-probability is picked - log(sums).
/// Both are (2 * pairs, tokens); row 2i is a chosen answer and row 2i + 1 the rejected one.
struct TokenStatistics {
  const float *sums = nullptr, *picked = nullptr;
};

struct PreferenceInputs {
  std::int64_t pairs = 0, tokens = 0;
  double beta = 0, scale = 1;
  TokenStatistics policy;
  TokenStatistics reference;  ///< null pointers stand for log-probabilities of 0
};

/// Writes or adds `scale` times the loss of all pairs to *loss, summed in fp64. Overwrites
/// `weights` (2 * pairs, tokens) with the factor of each token's cross-entropy gradient.
void preference_loss(const PreferenceInputs& inputs, float* weights, bool add, float* loss,
                     DeviceContext& context);

}  // namespace stepcast::cuda
