// The constraints of a ReplicaPlan on the rest of the plan and on the cluster.
#pragma once

#include <vector>

#include "sim/plan/plan.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// Returns every reason why the ReplicaPlan cannot run. check_plan() calls it after its checks of
/// positive degrees have passed.
std::vector<Problem> check_replicas(const Plan& plan, const Topology& topology,
                                    std::int64_t num_gpus);

/// Resets the choices that the plan's degrees, schedule and zero_stage, or the stack, do not allow.
void drop_what_does_not_apply(Plan& plan, const Traits& traits);

}  // namespace stepcast
