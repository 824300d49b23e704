// What throughput and model FLOP/s utilisation count of a training step.
#pragma once

#include "sim/base/quantity.h"
#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// The forward pass of every part, once more for the gradients of its inputs and once for those of
/// its weights, where either are needed; and the forward pass of a teacher. Without frozen parts
/// and a teacher that is training_flops().
Flops step_flops(const Model& model, const Training& training);

/// Returns the tokens of a global batch, or its samples where it has no tokens.
double step_tokens(const Model& model, const Training& training);

/// Returns what the teacher has of the FLOPs.
double teacher_share(const Model& model, const Training& training);

}  // namespace stepcast
