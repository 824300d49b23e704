// The cost models and the network on which a scenario's programs are simulated.
#pragma once

#include <vector>

#include "sim/engine/simulate.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the host speed that is available to one rank. If several node types have `device`, uses
/// the slowest.
HostSpeed host_speed(const Topology& topology, const Device& device);
/// Returns one cost model for each device type of `scenario`, indexed by Program::device.
std::vector<CostModel> cost_models(const Scenario& scenario);
/// Returns the ranks of the scenario's job, without any parameter servers.
std::int64_t num_ranks(const Scenario& scenario);
/// Builds the network that connects the GPUs of the scenario's plan, including any dedicated
/// parameter servers.
Fabric build_fabric(const Scenario& scenario);

/// Returns the scenario's topology with the parameter servers that its plan adds.
Topology topology_with_servers(const Scenario& scenario);

/// Returns the lowest grade among the profiles that timed `simulation`.
Grade prediction_grade(const Scenario& scenario, const Simulation& simulation);

}  // namespace stepcast
