// Parameter servers (a plan's `servers`): their constraints on the plan, and the machines that they
// add to a cluster.
#pragma once

#include <vector>

#include "sim/plan/plan.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// Returns every reason why the plan's servers cannot run. Called by check_plan().
std::vector<Problem> check_servers(const Plan& plan, const Topology& topology,
                                   std::int64_t num_gpus);

/// Returns a topology with only the nodes of `num_gpus` ranks, followed by one single-slot node for
/// each dedicated server.
Topology with_servers(const Topology& topology, const ParameterServers& servers,
                      std::int64_t num_gpus);

}  // namespace stepcast
