// The cost models and the network on which a scenario's programs are simulated.
#pragma once

#include <vector>

#include "sim/engine/simulate.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the CPU speed, host link bandwidth and host memory bandwidth available to one rank. If
/// several node types contain `device`, each value is the minimum over them. With `num_gpus`, only
/// the nodes of a job of that size count.
HostSpeed host_speed(const Topology& topology, const Device& device, std::int64_t num_gpus = 0);
/// Returns the threads of a rank's CPU optimizer, or 0 if it has all that it can use. If a node
/// runs several ranks, torchrun and Accelerate set OMP_NUM_THREADS to 1 unless the user has set it.
/// They start Accelerate's frameworks, FSDP and most captured scripts. DeepSpeed's own launcher and
/// Slurm's leave it unset.
std::int64_t optimizer_threads(const Scenario& scenario);
/// Returns one cost model for each device type of `scenario`, indexed by Program::device.
std::vector<CostModel> cost_models(const Scenario& scenario);
/// Returns `job` with a separate program for each device type of `scenario` that runs it.
Job on_own_devices(const Scenario& scenario, Job job);
/// Returns the number of ranks in the scenario's job, not counting parameter servers.
std::int64_t num_ranks(const Scenario& scenario);
/// Builds the network that connects the GPUs of the scenario's plan, including any dedicated
/// parameter servers.
Fabric build_fabric(const Scenario& scenario);

/// Returns the scenario's topology with the parameter servers that its plan adds.
Topology topology_with_servers(const Scenario& scenario);

/// Returns the lowest calibration grade among the device, stack and network profiles that
/// `simulation` used.
Grade prediction_grade(const Scenario& scenario, const Simulation& simulation);

}  // namespace stepcast
