// Checks --gpus for the commands that use the first N GPUs of a topology.
#pragma once

#include "sim/base/plain_text.h"
#include "sim/base/words.h"
#include "sim/scenario/draft/draft.h"
#include "sim/topology/topology.h"

namespace stepcast::cli {

/// Returns the advice for an error message: how to enlarge `topology` to `gpus` GPUs.
inline std::string larger_topology_fix(std::int64_t gpus, const Topology& topology) {
  const std::int64_t nodes = (gpus - 1) / topology.node.gpus + 1;
  if (!topology.data_centers.empty()) return "use fewer, or add nodes to its data_centers";
  if (!topology.node_groups.empty()) return "use fewer, or add nodes to its node_groups";
  if (topology.node.nics == 0)
    return "use fewer, or repeat this server with --nodes " + std::to_string(nodes) +
           " instead of --gpus";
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

/// Reads a --gpus that is declared with a job's flags, but does not count the job's GPUs. Returns 0
/// for an empty `text`.
inline std::int64_t gpus_of_text(const std::string& text, std::int64_t most) {
  if (text.empty()) return 0;
  const std::string count = Draft(Changes{"num_gpus=" + text}).get("num_gpus").value_or("");
  const std::int64_t gpus = number_of<std::int64_t>(count).value_or(0);
  if (gpus >= 1 && gpus <= most) return gpus;
  throw Error(ErrorKind::kUsage,
              "--gpus " + text + ": expected an integer from 1 to " + std::to_string(most),
              {"--gpus"});
}

}  // namespace stepcast::cli
