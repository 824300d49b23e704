// The FLOPs and tokens of a training step, as throughput and MFU count them.
#pragma once

#include "sim/base/quantity.h"
#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Returns the model FLOPs of a step: each part's forward pass, the same amount again for its input
/// gradients and for its weight gradients where they are needed, and the teacher's forward pass.
/// Without frozen parts and a teacher, this equals training_flops().
Flops step_flops(const Model& model, const Training& training);

/// Returns the tokens of a global batch, or its samples where it has no tokens.
double step_tokens(const Model& model, const Training& training);

/// Returns the teacher's share of the FLOPs.
double teacher_share(const Model& model, const Training& training);

}  // namespace stepcast
