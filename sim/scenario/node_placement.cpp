#include "sim/scenario/node_placement.h"

#include <algorithm>
#include <numeric>
#include <set>
#include <utility>

#include "sim/base/numerics/random_draws.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

/// Returns the index of each node's first GPU, followed by the total number of GPUs.
std::vector<std::int64_t> first_gpus(const Topology& topology) {
  std::vector<std::int64_t> first = {0};
  for (const NodeGroup& group : topology.all_groups())
    for (std::int64_t i = 0; i < group.num_nodes; ++i)
      first.push_back(first.back() + group.node.gpus);
  return first;
}

/// Returns a random permutation of 0 to count - 1 (Fisher and Yates 1938).
std::vector<std::int64_t> shuffled(std::int64_t count, std::uint64_t seed) {
  std::vector<std::int64_t> nodes(static_cast<std::size_t>(count));
  std::iota(nodes.begin(), nodes.end(), 0);
  RandomDraws draws(seed);
  for (std::size_t left = nodes.size(); left > 1; --left)
    std::swap(nodes[left - 1], nodes[draws.next() % left]);
  return nodes;
}

void read_listed(const JsonValue& list, const Topology& topology, NodePlacement& placement,
                 Problems& problems) {
  std::set<std::int64_t> seen;
  if (!list.is_array()) return problems.add(list.problem("must be a list of nodes [0, 8, ...]"));
  for (const JsonValue& element : list.elements()) {
    const auto node = element.as_integer();
    if (!node || *node < 0 || *node >= topology.num_nodes)
      return problems.add(element.problem("= " + element.excerpt() + " must be a node, 0 to " +
                                          std::to_string(topology.num_nodes - 1)));
    if (!seen.insert(*node).second)
      return problems.add(element.problem("= " + element.excerpt() + " is listed twice"));
    placement.nodes.push_back(*node);
  }
  placement.description = "on the nodes that the scenario lists";
}

void read_scattered(Fields& fields, const Topology& topology, NodePlacement& placement) {
  const std::int64_t seed = fields.integer("scattered", {.min = 0, .max = std::int64_t{1} << 53});
  const std::int64_t among =
      fields.integer("among", {.min = 1, .max = topology.num_nodes}, topology.num_nodes);
  placement.nodes = shuffled(among, static_cast<std::uint64_t>(seed));
  placement.description =
      "scattered over " + counted(among, "node") + " (seed " + std::to_string(seed) + ")";
}

/// Returns how many GPUs of `node` the job uses: `gpus_per_node`, or all of the node's GPUs if
/// `gpus_per_node` is 0. first[n] is the index of node n's first GPU.
std::int64_t gpus_used(std::int64_t gpus_per_node, const std::vector<std::int64_t>& first,
                       std::size_t node) {
  return gpus_per_node > 0 ? gpus_per_node : first[node + 1] - first[node];
}

/// Truncates the placement to the nodes that the job needs, including a partly used last node.
void keep_needed(const JsonValue& value, const Topology& topology, std::int64_t num_gpus,
                 NodePlacement& placement, Problems& problems) {
  const std::vector<std::int64_t> first = first_gpus(topology);
  std::int64_t gpus = 0;
  std::size_t needed = 0;
  for (; needed < placement.nodes.size() && gpus < num_gpus; ++needed)
    gpus += gpus_used(placement.gpus_per_node, first,
                      static_cast<std::size_t>(placement.nodes[needed]));
  if (gpus < num_gpus)
    return problems.add(value.problem("has nodes with " + std::to_string(gpus) +
                                      " GPUs, but the plan needs " + std::to_string(num_gpus) +
                                      "; give it more nodes"));
  placement.allowed_nodes = placement.nodes;
  placement.nodes.resize(needed);
}

std::int64_t read_gpus_per_node(Fields& fields, const Topology& topology, std::int64_t num_gpus) {
  const std::int64_t all = topology.node.gpus;
  const std::int64_t gpus = fields.integer("gpus_per_node", {.min = 1, .max = all}, 0);
  if (gpus == 0) return 0;
  const std::string found = "= " + std::to_string(gpus);
  if (!can_leave_gpus_idle(topology)) {
    if (gpus < all || !topology.node_groups.empty())
      fields.reject_as_unsupported(
          "gpus_per_node", found +
                               " is supported only for identical nodes with an NVSwitch; remove "
                               "it, and describe nodes with that many GPUs in the topology");
    return 0;
  }
  if (gpus < all && gpus * topology.num_nodes < num_gpus)
    fields.reject("gpus_per_node", found + " leaves " + std::to_string(gpus * topology.num_nodes) +
                                       " GPUs on the " + counted(topology.num_nodes, "node") +
                                       " of " + topology.name + ", but the job needs " +
                                       std::to_string(num_gpus) + "; use more GPUs of each node");
  return gpus;
}

}  // namespace

bool can_leave_gpus_idle(const Topology& topology) {
  return topology.node.intra == IntraNode::kNvswitch && topology.node_groups.empty() &&
         topology.ranks_per_gpu == 1;
}

NodePlacement read_node_placement(const JsonValue& value, const Topology& topology,
                                  std::int64_t num_gpus, Problems& problems) {
  NodePlacement placement;
  if (const auto word = value.as_string()) {
    if (*word != "leaf_order")
      problems.add(value.problem("= " + value.excerpt() +
                                 " must be \"leaf_order\", {\"scattered\": seed}, {\"nodes\": "
                                 "[0, 8, ...]} or {\"gpus_per_node\": 64}"));
    return placement;
  }
  const std::size_t mistakes = problems.all().size();
  Fields fields(value, problems);
  placement.gpus_per_node = read_gpus_per_node(fields, topology, num_gpus);
  const bool chooses_nodes =
      fields.has("nodes") || fields.has("scattered") || !fields.has("gpus_per_node");
  if (const auto list = fields.child("nodes"))
    read_listed(*list, topology, placement, problems);
  else if (chooses_nodes)
    read_scattered(fields, topology, placement);
  fields.finish();
  if (chooses_nodes && problems.all().size() == mistakes)
    keep_needed(value, topology, num_gpus, placement, problems);
  return placement;
}

std::vector<std::uint32_t> gpus_on(const std::vector<std::int64_t>& nodes, const Topology& topology,
                                   std::int64_t num_gpus, std::int64_t gpus_per_node) {
  const std::vector<std::int64_t> first = first_gpus(topology);
  const bool takes_all = nodes.empty() && gpus_per_node > 0;
  std::vector<std::uint32_t> gpus;
  for (std::size_t i = 0; i < (takes_all ? first.size() - 1 : nodes.size()); ++i) {
    const std::size_t node = takes_all ? i : static_cast<std::size_t>(nodes[i]);
    const std::int64_t end = first[node] + gpus_used(gpus_per_node, first, node);
    for (std::int64_t gpu = first[node]; gpu < end && std::ssize(gpus) < num_gpus; ++gpu)
      gpus.push_back(static_cast<std::uint32_t>(gpu));
  }
  return gpus;
}

}  // namespace stepcast
