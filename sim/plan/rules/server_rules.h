// The key `servers` of a plan, what parameter servers ask of the rest of it, and the machines that
// they add to a cluster.
#pragma once

#include <vector>

#include "sim/plan/plan.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// All reasons why the plan can't do so; part of check_plan().
std::vector<Problem> check_servers(const Plan& plan, const Topology& topology,
                                   std::int64_t num_gpus);

/// The nodes that `num_gpus` ranks are on, and a node with one place for each server of its own:
/// the last ones. What it returns has no more nodes.
Topology with_servers(const Topology& topology, const ParameterServers& servers,
                      std::int64_t num_gpus);

}  // namespace stepcast
