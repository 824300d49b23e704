// The constraints of a ReplicaPlan on the rest of the plan and on the cluster.
#pragma once

#include <vector>

#include "sim/plan/plan.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// Returns every reason why the plan's data-parallel settings (ReplicaPlan) cannot run.
/// check_plan() calls it after it has checked that all parallel sizes are positive.
std::vector<Problem> check_replicas(const Plan& plan, const Topology& topology,
                                    std::int64_t num_gpus);

/// Resets the data-parallel settings (ReplicaPlan) that the plan's parallel sizes, schedule or
/// zero_stage, or the training framework's `traits`, do not allow.
void drop_what_does_not_apply(Plan& plan, const Traits& traits);

}  // namespace stepcast
