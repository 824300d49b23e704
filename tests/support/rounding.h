// Bounds the rounding difference between two training runs of a model. Plans split sums at
// different points, and GEMM libraries add terms in different orders.
#pragma once

#include <cstdint>

#include "sim/model/model.h"
#include "sim/plan/plan.h"
#include "tests/support/reference/tolerance.h"

namespace stepcast {

/// Returns the total length of the fp32 sums between the input tokens and one gradient element:
/// those of the forward, backward and recomputed passes, and the sum over the batch.
inline std::int64_t terms_of_training(const Model& model, const Training& training) {
  const std::int64_t norms = 2 * model.hidden_size;
  const std::int64_t attention = 2 * model.hidden_size + model.head_dim + training.seq_len;
  const std::int64_t mlp = model.hidden_size + model.ffn_hidden_size;
  const std::int64_t head = 2 * model.hidden_size + model.vocab_size;
  return 3 * (model.num_layers * (norms + attention + mlp) + head) +
         training.global_batch_size * training.seq_len;
}

/// Returns the tolerance, relative to a gradient's largest element, its norm, or the first loss. A
/// step changes the loss by only a fraction of that.
inline double rounding_of_training(const Model& model, const Training& training) {
  return reference::Tolerance{.terms = terms_of_training(model, training)}.allowed(1, 1);
}

}  // namespace stepcast
