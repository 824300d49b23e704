// How many GPUs of each node a job uses, and which communication groups then cross nodes. A node of
// a topology is one NVLink domain, so an NVL72 rack is one node.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns how many GPUs of each node `plan` uses. This is `placement.gpus_per_node` if it is set.
///
/// Otherwise the function imitates a topology-aware scheduler. It takes the most GPUs per node for
/// which no tensor-, context- or expert-parallel group spans nodes, ignoring groups larger than a
/// node. It takes fewer if the job then fills all its nodes equally and leaves less than an eighth
/// of each idle. For example, a job of 256 GPUs uses 64 GPUs of each NVL72 rack. If the cluster has
/// too few nodes to leave GPUs idle, whole nodes are used.
std::int64_t gpus_per_node(const Scenario& scenario, const Plan& plan);

/// Returns the number of GPUs that the placement leaves idle on the job's nodes. The job's cost
/// includes these GPUs.
std::int64_t idle_gpus(const Scenario& scenario);

/// Describes the placement for reports, as in "in leaf order, 64 of the 72 GPUs of each NVLink
/// domain on 4 nodes; ...".
std::string placement_text(const Scenario& scenario);

/// Returns the node groups of a shared cluster, rearranged so that the first GPUs are in the same
/// groups as the job's ranks. A plan is checked and costed against those GPUs. Jobs that share a
/// cluster have a common fabric, which this order does not affect.
std::vector<NodeGroup> with_own_nodes_first(std::vector<NodeGroup> groups,
                                            std::vector<std::size_t> group_of_rank);

/// The tensor-parallel or the expert-parallel groups of a plan that have ranks on several nodes.
struct CrossingGroups {
  std::string field;  ///< the plan's field: "tp" or "ep"
  std::string name;   ///< the name in messages: "tensor-parallel group"
  std::int64_t degree = 1;
  /// `crossing` counts the groups that span nodes, and `all` counts all groups of this kind.
  std::int64_t crossing = 0, all = 0;
  /// The lowest and highest rank of the first group that spans nodes.
  std::int64_t first_rank = 0, last_rank = 0;
  /// True if a group is small enough for one node, so another placement could avoid the crossing.
  bool fits_a_node = false;
};

/// Returns one entry for each kind of group that crosses nodes. The plan must be feasible.
std::vector<CrossingGroups> crossing_groups(const Scenario& scenario);

}  // namespace stepcast
