// Reads a scenario's `placement` field, which selects the cluster nodes that the job runs on
// (tools/manual/scenario.md).
#pragma once

#include <string>
#include <vector>

#include "sim/base/json_fields.h"
#include "sim/topology/topology.h"

namespace stepcast {

struct NodePlacement {
  /// The job's node indices, in rank order. If empty, the job uses the cluster's first nodes in
  /// cabling order.
  std::vector<std::int64_t> nodes;
  std::string description = "in leaf order";  ///< how reports describe the choice of nodes
  /// All nodes that the scenario allows the job to use; `nodes` is a prefix of this list. If it is
  /// empty, any node is allowed.
  std::vector<std::int64_t> allowed_nodes{};
  /// GPUs to use on each node; 0: derived from the parallelism plan.
  std::int64_t gpus_per_node = 0;
};

/// Returns whether a job can use only some GPUs of each node: the nodes must be identical NVSwitch
/// domains whose GPUs are not shared among ranks.
bool can_leave_gpus_idle(const Topology& topology);

/// Reads the placement of a job with `num_gpus` GPUs. Adds errors to `problems`: nodes that do not
/// exist, are listed twice, or are too few.
NodePlacement read_node_placement(const JsonValue& value, const Topology& topology,
                                  std::int64_t num_gpus, Problems& problems);

/// Places `num_gpus` ranks on `nodes` in order, and returns each rank's GPU index in the whole
/// topology. If `gpus_per_node` is positive, at most that many GPUs are used per node, and an empty
/// `nodes` means all nodes.
std::vector<std::uint32_t> gpus_on(const std::vector<std::int64_t>& nodes, const Topology& topology,
                                   std::int64_t num_gpus, std::int64_t gpus_per_node = 0);

}  // namespace stepcast
