#include "tools/cli/common/cluster_arguments.h"

#include <algorithm>
#include <iterator>

#include "sim/apps/choose/study/resizing/resizing.h"
#include "sim/base/named_by.h"
#include "sim/base/quantity_text.h"
#include "sim/scenario/box_sizes.h"
#include "sim/scenario/spellings.h"
#include "sim/scenario/written_out.h"
#include "sim/topology/network_kinds.h"
#include "tools/cli/common/field_flags.h"
#include "tools/cli/common/output.h"

namespace stepcast::cli {
namespace {

/// Gives a server without NICs one for the network `kind`, unless that is the plain Ethernet which
/// `nodes` assumes already. The other networks are not sold at its 10 Gb/s.
void assume_nic_of(const NetworkKind& kind, const Topology& server, ResizedNodes& nodes) {
  if (server.node.nics > 0 || kind.queue_pairs > 0 || kind.profile == "nccl-tcp") return;
  const double stated = server.node.nic_bandwidth.value() * 8 / 1e9;
  const std::string speed = number_text(stated > 0 ? stated : 100, 6) + " Gb/s";

  std::erase_if(nodes.changes, [](const std::string& change) {
    return Override(change).is_within("topology.node.nic_bandwidth");
  });
  nodes.changes.push_back("topology.node.nic_bandwidth=" + speed);
  if (server.network_profile.empty())
    nodes.changes.push_back("topology.network_profile=" + std::string(kind.profile));
  nodes.assumption = "assumed: " + speed + " " + std::string(kind.label) +
                     " between nodes, because " + server.name +
                     " has no network; topology.node.nic_bandwidth changes that";
}

VariedNetwork changes_of_nodes(const ClusterArguments& given, const std::string& topology,
                               const Library& library) {
  if (given.gpus_per_node == 0 && given.nodes <= 1) return {};
  std::int64_t gpus = given.gpus_per_node;
  if (gpus == 0) {
    const Topology server = load_topology(topology, library);
    if (server.num_nodes > 1 || !server.node_groups.empty() || !server.data_centers.empty())
      return {};
    gpus = server.node.gpus;
  }
  ResizedNodes nodes = resized_nodes(topology, gpus, library, given.nodes);
  if (!given.network.empty())
    assume_nic_of(network_kind_named(given.network, "--network"), load_topology(topology, library),
                  nodes);
  // A GPU name such as "h100" may resolve to a different topology later, but `nodes.changes` is
  // valid only for the current one. So set that topology explicitly.
  if (const std::string machine = library_name(topology, library, &Library::topology_file);
      machine != topology)
    nodes.changes.insert(nodes.changes.begin(), "topology=" + machine);
  if (nodes.assumption.empty()) return {nodes.changes};
  return {nodes.changes,
          {assumption_note("network_of_resized_nodes", nodes.assumption,
                           {{"gpus_per_node", std::to_string(gpus)}})}};
}

/// Returns the overrides that give an empty scenario `topology` with `sets`, whose paths may omit
/// "topology.".
Changes stated_topology(const std::string& topology, const Changes& sets) {
  Changes stated = {"topology=" + topology};
  for (const std::string& change : sets)
    stated.push_back(Override(change).is_inside("topology") ? change : "topology." + change);
  return stated;
}

}  // namespace

void ClusterArguments::declare(Options& options) {
  options
      .add("--nodes,--num-nodes,--nnodes", nodes, "whole nodes of the topology, instead of --gpus")
      .between(1, 1 << 20)
      .in_group(kJobGroup)
      .changes_scenario();
  options.add("--gpus-per-node", gpus_per_node, "GPUs in each node (default: as in the topology)")
      .between(1, 1024)
      .in_group(kJobGroup)
      .changes_scenario();
  options.add("--network", network, "replace the topology's network by one such as ethernet or efa")
      .in_group(kJobGroup)
      .changes_scenario();
}

std::string ClusterArguments::given_flag() const {
  if (gpus_per_node > 0) return "--gpus-per-node";
  if (nodes > 0) return "--nodes";
  return network.empty() ? "" : "--network";
}

std::int64_t ClusterArguments::gpus_of_nodes(const std::string& topology,
                                             const Library& library) const {
  if (gpus_per_node > 0) return nodes * gpus_per_node;
  const Topology cluster = load_topology(topology, library);
  std::int64_t gpus = 0, left = nodes;
  for (const NodeGroup& group : cluster.node_groups) {
    const std::int64_t taken = std::min(left, group.num_nodes);
    gpus += taken * group.node.gpus;
    left -= taken;
  }
  return gpus + left * cluster.node.gpus;
}

VariedNetwork ClusterArguments::changes_of(const std::string& topology, std::int64_t num_gpus,
                                           const Changes& sets, const Library& library) const {
  VariedNetwork all = changes_of_nodes(*this, topology, library);
  if (network.empty()) return all;
  NetworkVariant variant{.kind = &network_kind_named(network, "--network")};
  variant.num_gpus = num_gpus;
  const VariedNetwork chosen = resize_network(NetworkEdit(topology, library, {}, sets), variant);
  std::ranges::copy(chosen.changes, std::back_inserter(all.changes));
  for (const Note& note : chosen.notes)
    all.notes.push_back(
        assumption_note(note.code, "with --network " + network + ", " + note.text, note.fields));
  return all;
}

void ClusterArguments::apply(const Options& options, const std::string& topology,
                             std::int64_t& gpus, Changes& sets) const {
  if (given_flag().empty()) return;
  if (nodes > 0 && options.is_given("--gpus"))
    throw Error(ErrorKind::kUsage, "give --nodes or --gpus, not both");
  const Library library = find_library();
  const Changes stated = stated_topology(topology, sets);
  const std::string cluster = part_argument(Draft(stated), library, "topology");
  if (nodes > 0) gpus = gpus_of_nodes(cluster, library);
  auto [changes, notes] = changes_of(cluster, gpus, stated, library);
  for (const Note& note : notes) print_note(note);
  std::erase_if(changes,
                [](const std::string& change) { return Override(change).path == "topology"; });
  sets.insert(sets.begin(), changes.begin(), changes.end());
}

std::string ClusterArguments::changed_topology(const Options& options, const std::string& topology,
                                               std::int64_t& gpus, Changes sets) const {
  named_by("--topology", [&] { apply(options, topology, gpus, sets); });
  if (sets.empty()) return topology;
  return part_argument(Draft(stated_topology(topology, sets)), find_library(), "topology");
}

}  // namespace stepcast::cli
