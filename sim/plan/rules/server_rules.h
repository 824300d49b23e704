// Validates a plan's parameter servers (plan.servers), and adds their machines to the cluster's
// topology.
#pragma once

#include <vector>

#include "sim/plan/plan.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// Returns every reason why the plan's parameter servers cannot run. Called by check_plan().
std::vector<Problem> check_servers(const Plan& plan, const Topology& topology,
                                   std::int64_t num_gpus);

/// Returns the cluster with parameter servers added: only the nodes that `num_gpus` ranks occupy,
/// followed by one single-device node for each dedicated server.
Topology with_servers(const Topology& topology, const ParameterServers& servers,
                      std::int64_t num_gpus);

}  // namespace stepcast
