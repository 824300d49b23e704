// Determines whether the CPU of a pipeline stage can run ahead of its point-to-point transfers.
#pragma once

#include "sim/model/model.h"
#include "sim/plan/adapters.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Returns whether a pipeline stage's CPU blocks until its earlier sends finish before it posts a
/// receive. That happens if the framework waits for each message. It also happens if the CPU reads
/// a result of kernels that are queued after the sends: the experts' token counts with dropless MoE
/// routing, or the outlier count with int8 weights.
inline bool host_keeps_in_step(const Model& model, const Plan& plan, const Training& training,
                               const Traits& traits) {
  return traits.p2p_host_wait || (model.experts.are_used() && !plan.experts.has_static_shapes()) ||
         (training.adapters && training.adapters->base_weights == BaseWeights::kInt8);
}

/// Returns whether pipeline sends and receives must overlap with compute, even if the framework
/// normally waits for them. `sends_ahead` is whether the schedule sends messages long before the
/// receiver needs them. A CPU that waited for such a send would deadlock.
inline bool forces_p2p_overlap(bool sends_ahead, const Model& model, const Plan& plan,
                               const Training& training, const Traits& traits) {
  return (traits.interleaved_p2p_overlap && plan.virtual_stages > 1) ||
         (sends_ahead && host_keeps_in_step(model, plan, training, traits));
}

}  // namespace stepcast
