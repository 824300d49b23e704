// What the choices of a ReplicaPlan ask of the rest of the plan, and of the cluster.
#pragma once

#include <vector>

#include "sim/plan/plan.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// All reasons why these replicas can't do so; part of check_plan(), whose rules about positive
/// degrees have passed.
std::vector<Problem> check_replicas(const Plan& plan, const Topology& topology,
                                    std::int64_t num_gpus);

/// Leaves out the choices that the plan's degrees, schedule and zero_stage, or the software, do not
/// allow.
void drop_what_does_not_apply(Plan& plan, const Traits& traits);

}  // namespace stepcast
