#include <cmath>

#include "kernels/cuda/ops/losses/preference.h"
#include "kernels/cuda/ops/primitives/each.h"
#include "kernels/cuda/ops/primitives/reduce.h"

namespace stepcast::cuda {
namespace {

__device__ double log_probability(const TokenStatistics& model, std::int64_t token) {
  if (model.sums == nullptr) return 0;
  return static_cast<double>(model.picked[token]) - log(static_cast<double>(model.sums[token]));
}

/// Computes the DPO loss. A single thread block processes the (chosen, rejected) response pairs one
/// after another, since a microbatch has only a few pairs.
__global__ void __launch_bounds__(kThreads)
    preference_kernel(PreferenceInputs x, float* weights, bool add, float* loss) {
  const auto log_ratio = [&](std::int64_t token) {
    return log_probability(x.policy, token) - log_probability(x.reference, token);
  };
  double total = 0;
  for (std::int64_t pair = 0; pair < x.pairs; ++pair) {
    const std::int64_t chosen = 2 * pair * x.tokens, rejected = chosen + x.tokens;
    double margin = 0;
    for (std::int64_t t = threadIdx.x; t < x.tokens; t += kThreads)
      margin += log_ratio(chosen + t) - log_ratio(rejected + t);
    margin = x.beta * over_block(margin, Sum{});
    total += fmax(-margin, 0.0) + log1p(exp(-fabs(margin)));
    const auto weight = static_cast<float>(x.scale * x.beta / (1 + exp(margin)));
    for (std::int64_t t = threadIdx.x; t < x.tokens; t += kThreads) {
      weights[chosen + t] = weight;
      weights[rejected + t] = -weight;
    }
  }
  if (threadIdx.x == 0) *loss = static_cast<float>((add ? *loss : 0) + x.scale * total);
}

}  // namespace

void preference_loss(const PreferenceInputs& inputs, float* weights, bool add, float* loss,
                     DeviceContext& context) {
  launch(preference_kernel, dim3(1), dim3(kThreads), 0, context.stream(), inputs, weights, add,
         loss);
}

}  // namespace stepcast::cuda
