// Whether the CPU of a pipeline stage can run ahead of its messages.
#pragma once

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Returns whether the CPU posts no receive before earlier sends have left. It waits for each
/// message, or for the counts of dropless routing, whose kernels wait for the sends.
inline bool host_keeps_in_step(const Model& model, const Plan& plan, const Traits& traits) {
  return traits.p2p_host_wait || (model.experts.are_used() && plan.experts.capacity_factor == 0);
}

}  // namespace stepcast
