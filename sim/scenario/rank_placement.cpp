#include "sim/scenario/rank_placement.h"

#include <algorithm>
#include <numeric>

#include "sim/base/plain_text.h"
#include "sim/plan/expert_grid.h"
#include "sim/plan/rank_grid.h"

namespace stepcast {
namespace {

/// A job's ranks are spread evenly over its nodes only if that leaves less than 1 / kIdleOneIn of
/// the GPUs idle. On nodes with eight GPUs, one idle GPU is already too many, so the ranks fill one
/// node after another, as with cluster schedulers.
constexpr std::int64_t kIdleOneIn = 8;

std::int64_t nodes_for(std::int64_t num_gpus, std::int64_t per_node) {
  return (num_gpus + per_node - 1) / per_node;
}

/// Returns a block size for each of tensor, expert and context parallelism. If the ranks are split
/// into consecutive blocks of that size, no process group of that kind spans two blocks. The sizes
/// are listed in order of priority for keeping a group within one node.
std::vector<std::int64_t> group_blocks(const Plan& plan) {
  const RankGrid grid(plan);
  const auto block_of = [&](Axis axis) {
    RankCoordinates second;
    second[axis] = 1;
    return grid.size(axis) == 1 ? 1 : grid.rank(second) * grid.size(axis);
  };
  const ExpertGrid experts(plan);
  const bool stages_are_contiguous = plan.pp == 1 || plan.rank_order.ends_with("pp");
  return {block_of(Axis::kTensor), stages_are_contiguous ? experts.tensor_ranks * experts.ranks : 1,
          block_of(Axis::kContext)};
}

std::int64_t scheduled_gpus_per_node(const Plan& plan, std::int64_t domain) {
  std::int64_t block = 1, to_divide = plan.world_size();
  for (const std::int64_t size : group_blocks(plan))
    if (size > domain)
      to_divide = std::gcd(to_divide, size);
    else if (std::lcm(block, size) <= domain)
      block = std::lcm(block, size);
  const std::int64_t most = domain / block * block;
  for (std::int64_t gpus = most; (domain - gpus) * kIdleOneIn < domain; gpus -= block)
    if (to_divide % gpus == 0) return gpus;
  return most;
}

/// Returns the node of every rank.
std::vector<std::int64_t> nodes_of_ranks(const Topology& topology, std::int64_t ranks) {
  std::vector<std::int64_t> nodes;
  std::int64_t node = 0;
  for (const NodeGroup& group : topology.groups_for(ranks))
    for (std::int64_t n = 0; n < group.num_nodes; ++n, ++node)
      nodes.insert(nodes.end(), static_cast<std::size_t>(group.node.gpus), node);
  return nodes;
}

/// Counts the process groups of `size` ranks that span more than one node. The groups are formed
/// from consecutive ranks of one pipeline stage, ordered with the TP index changing fastest, then
/// CP, then DP.
CrossingGroups count_crossing(CrossingGroups groups, std::int64_t size, const Scenario& scenario) {
  const Plan& plan = scenario.plan;
  const RankGrid grid(plan);
  const std::vector<std::int64_t> nodes = nodes_of_ranks(scenario.topology, grid.size());
  if (size == 1 || std::ssize(nodes) < grid.size()) return groups;
  RankCoordinates at;
  const auto next_rank = [&] {
    const std::int64_t rank = grid.rank(at);
    for (const Axis axis :
         {Axis::kTensor, Axis::kContext, Axis::kData, Axis::kPipeline, Axis::kSite}) {
      if (++at[axis] < grid.size(axis)) break;
      at[axis] = 0;
    }
    return rank;
  };
  groups.all = grid.size() / size;
  for (std::int64_t begin = 0; begin < grid.size(); begin += size) {
    std::int64_t first = grid.size(), last = 0;
    for (std::int64_t member = begin; member < begin + size; ++member) {
      const std::int64_t rank = next_rank();
      first = std::min(first, rank);
      last = std::max(last, rank);
    }
    if (nodes[static_cast<std::size_t>(first)] == nodes[static_cast<std::size_t>(last)]) continue;
    if (++groups.crossing > 1) continue;
    groups.first_rank = first;
    groups.last_rank = last;
  }
  groups.fits_a_node = std::ranges::any_of(
      scenario.topology.groups_for(grid.size()),
      [&](const NodeGroup& group) { return size <= group.node.installed_gpus(); });
  return groups;
}

}  // namespace

std::int64_t gpus_per_node(const Scenario& scenario, const Plan& plan) {
  const Topology& topology = scenario.topology;
  const NodePlacement& placement = scenario.placement;
  const std::int64_t domain = topology.node.installed_gpus();
  if (placement.gpus_per_node > 0) return placement.gpus_per_node;
  // If the plan does not match the job's number of GPUs, use whole nodes; the plan check reports
  // the error later.
  const double ranks =
      static_cast<double>(plan.tp * plan.cp) * static_cast<double>(plan.pp * plan.dp);
  const bool is_for_job =
      ranks == static_cast<double>(scenario.num_gpus) && plan.dp % plan.sites == 0;
  if (!can_leave_gpus_idle(topology) || scenario.num_gpus <= domain || !is_for_job) return domain;
  const std::int64_t gpus = scheduled_gpus_per_node(plan, domain);
  const std::int64_t available =
      placement.allowed_nodes.empty() ? topology.num_nodes : std::ssize(placement.allowed_nodes);
  return nodes_for(scenario.num_gpus, gpus) <= available ? gpus : domain;
}

void place_ranks(Scenario& scenario) {
  Topology& topology = scenario.topology;
  NodePlacement& placement = scenario.placement;
  if (!can_leave_gpus_idle(topology)) return;
  topology.node = with_gpus_in_use(topology.node, gpus_per_node(scenario, scenario.plan));
  take_node_of_experts(scenario);
  if (placement.allowed_nodes.empty()) return;
  topology.num_nodes = std::min(nodes_for(scenario.num_gpus, topology.node.gpus),
                                std::ssize(placement.allowed_nodes));
  placement.nodes.assign(placement.allowed_nodes.begin(),
                         placement.allowed_nodes.begin() + topology.num_nodes);
  topology.place_of_node = placement.nodes;
}

std::int64_t idle_gpus(const Scenario& scenario) {
  const Node& node = scenario.topology.node;
  return nodes_for(scenario.num_gpus, node.gpus) * node.idle_gpus;
}

std::string placement_text(const Scenario& scenario) {
  const Node& node = scenario.topology.node;
  if (node.idle_gpus == 0) return scenario.placement.description;
  return scenario.placement.description + ", " + std::to_string(node.gpus) + " of the " +
         std::to_string(node.installed_gpus()) + " GPUs of each NVLink domain on " +
         counted(nodes_for(scenario.num_gpus, node.gpus), "node") + "; the cost includes " +
         counted(idle_gpus(scenario), "idle GPU") +
         (scenario.placement.gpus_per_node == 0 ? " (placement.gpus_per_node changes this)" : "");
}

std::vector<NodeGroup> with_own_nodes_first(std::vector<NodeGroup> groups,
                                            std::vector<std::size_t> group_of_rank) {
  std::vector<NodeGroup> result;
  while (!group_of_rank.empty()) {
    const std::size_t number = group_of_rank.front();
    const auto ranks = static_cast<std::int64_t>(std::erase(group_of_rank, number));
    NodeGroup& group = groups[number];
    const auto take = [&](std::int64_t nodes) {
      result.emplace_back(group).num_nodes = nodes;
      group.num_nodes -= nodes;
    };
    // The job's last group stays whole, because no ranks follow it.
    const std::int64_t gpus = group.node.gpus;
    if (group_of_rank.empty()) {
      take(group.num_nodes);
      break;
    }
    if (ranks >= gpus) take(ranks / gpus);
    if (const std::int64_t rest = ranks % gpus; rest > 0) {
      // The job has a part of this node, and the same share of its host.
      take(1);
      Node& node = result.back().node = with_gpus_in_use(group.node, rest);
      node.host_memory = node.host_memory / gpus * rest;
      node.host_memory_bandwidth =
          node.host_memory_bandwidth * (static_cast<double>(rest) / static_cast<double>(gpus));
    }
  }
  for (NodeGroup& group : groups)
    if (group.num_nodes > 0) result.push_back(std::move(group));
  return result;
}

std::vector<CrossingGroups> crossing_groups(const Scenario& scenario) {
  const Plan& plan = scenario.plan;
  std::vector<CrossingGroups> found = {count_crossing(
      {.field = "tp", .name = "tensor-parallel group", .degree = plan.tp}, plan.tp, scenario)};
  if (const ExpertGrid experts(plan); experts.ranks > 1)
    found.push_back(
        count_crossing({.field = "ep", .name = "expert-parallel group", .degree = experts.ranks},
                       experts.tensor_ranks * experts.ranks, scenario));
  std::erase_if(found, [](const CrossingGroups& groups) { return groups.crossing == 0; });
  return found;
}

}  // namespace stepcast
