// The head of a student whose teacher has written down its likeliest words before training.
#pragma once

#include "sim/model/operators.h"

namespace stepcast {

/// Returns the usual head, with `top_k` weighted words of each token as its labels.
OperatorGraph head_that_learns_stored_logits(const Model& model, const LocalShape& shape,
                                             std::int64_t top_k);

}  // namespace stepcast
