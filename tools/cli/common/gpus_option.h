// Checks --gpus for the commands that use the first N GPUs of a topology.
#pragma once

#include "sim/base/plain_text.h"
#include "sim/topology/topology.h"

namespace stepcast::cli {

/// Returns the advice for an error message: how to enlarge `topology` to `gpus` GPUs.
inline std::string larger_topology_fix(std::int64_t gpus, const Topology& topology) {
  const std::int64_t nodes = (gpus - 1) / topology.node.gpus + 1;
  if (!topology.data_centers.empty()) return "use fewer, or add nodes to its data_centers";
  if (!topology.node_groups.empty()) return "use fewer, or add nodes to its node_groups";
  if (topology.node.nics == 0) return "use fewer, since its node has no NICs to join others";
  if (nodes > kMostNodes || nodes * topology.node.gpus > kMostGpus)
    return "use fewer, since a topology has at most " + counted(kMostNodes, "node") + " and " +
           counted(kMostGpus, "GPU");
  return "use fewer, or add --set topology.num_nodes=" + std::to_string(nodes);
}

/// Returns `gpus`, or the topology's GPU count if `gpus` is 0. Throws Error(kInfeasible) if the
/// topology has fewer GPUs.
inline std::int64_t gpus_of_option(std::int64_t gpus, const Topology& topology) {
  const std::int64_t there = topology.num_gpus();
  if (gpus <= there) return gpus == 0 ? there : gpus;
  throw Error(ErrorKind::kInfeasible, "--gpus " + std::to_string(gpus) + ": topology \"" +
                                          topology.name + "\" has " + counted(there, "GPU") + " (" +
                                          counted(topology.num_nodes, "node") + "); " +
                                          larger_topology_fix(gpus, topology));
}

}  // namespace stepcast::cli
