// Validates the data-parallel settings (ReplicaPlan) against the rest of the plan and the cluster.
#pragma once

#include <vector>

#include "sim/plan/plan.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// Returns every reason why the plan's data-parallel settings (ReplicaPlan) cannot run.
/// check_plan() calls it after it has checked that all parallel sizes are positive.
std::vector<Problem> check_replicas(const Plan& plan, const Topology& topology,
                                    std::int64_t num_gpus);

/// Resets data-parallel settings (ReplicaPlan) to their defaults if they do not apply. Whether a
/// setting applies depends on the plan's parallel sizes, schedule and zero_stage, and on the
/// framework's `traits`.
void drop_what_does_not_apply(Plan& plan, const Traits& traits);

}  // namespace stepcast
