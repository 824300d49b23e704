// How far rounding alone may part two trainings of a model. Plans cut sums at different places, and
// libraries of matrix products add up terms in orders of their own.
#pragma once

#include <cstdint>

#include "sim/model/model.h"
#include "sim/plan/plan.h"
#include "tests/support/reference/tolerance.h"

namespace stepcast {

/// Terms of all sums between the words of a batch and an element of a gradient in fp32: forward,
/// backward, and recomputed or over the batch.
inline std::int64_t terms_of_training(const Model& model, const Training& training) {
  const std::int64_t norms = 2 * model.hidden_size;
  const std::int64_t attention = 2 * model.hidden_size + model.head_dim + training.seq_len;
  const std::int64_t mlp = model.hidden_size + model.ffn_hidden_size;
  const std::int64_t head = 2 * model.hidden_size + model.vocab_size;
  return 3 * (model.num_layers * (norms + attention + mlp) + head) +
         training.global_batch_size * training.seq_len;
}

/// Relative to the largest element of a gradient, its norm, and the first loss: what a step changes
/// is a part of that.
inline double rounding_of_training(const Model& model, const Training& training) {
  return reference::Tolerance{.terms = terms_of_training(model, training)}.allowed(1, 1);
}

}  // namespace stepcast
