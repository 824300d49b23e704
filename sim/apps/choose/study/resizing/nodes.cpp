// Changes the NVLink domain size of a topology, and adjusts the server price after the node's GPUs
// or NICs have changed.
#include <algorithm>
#include <cmath>
#include <numeric>

#include "sim/apps/choose/study/resizing/steps.h"
#include "sim/base/numerics/arithmetic.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/human_text.h"
#include "sim/base/words.h"
#include "sim/topology/parts/catalog.h"
#include "sim/topology/shapes/leaf_spine.h"
#include "sim/topology/switchgear.h"

namespace stepcast {
namespace {

std::int64_t read_nvlink_domain(const Topology& topology, const std::string& value) {
  const Node& node = topology.node;
  const auto refuse = [&](const std::string& rule) {
    return Error(ErrorKind::kUsage, "--vary nvlink_domain=" + value + ": " + rule);
  };
  if (node.intra != IntraNode::kNvswitch || !topology.node_groups.empty() ||
      !topology.data_centers.empty() || node.nics == 0)
    throw refuse("needs one data center of equal nvswitch nodes with NICs, unlike topology \"" +
                 topology.name + "\"; write a topology file for each size");
  const std::int64_t step =
      node.installed_gpus() / std::gcd(node.installed_gpus(), node.installed_nics());
  const std::int64_t gpus = number_of<std::int64_t>(value).value_or(0);
  if (gpus < 1 || gpus > kMostGpusPerNode)
    throw refuse("must be a number of GPUs from 1 to " + std::to_string(kMostGpusPerNode));
  if (gpus % step != 0)
    throw refuse("must be a multiple of the " + counted(step, "GPU") + " that share a NIC");
  const bool has_faulty_nics =
      node.dead_nics > 0 ||
      std::ranges::count(topology.fabric.faults, Fault::Part::kNic, &Fault::part) > 0;
  if (has_faulty_nics && gpus != node.installed_gpus())
    throw refuse(
        "cannot regroup nodes with missing or faulty NICs, which are numbered by node; write a "
        "topology file for each size");
  return gpus;
}

/// Adds the overrides that preserve the number of rails (where possible) and the number of NICs per
/// leaf when the number of NICs per node changes from `old_nics` to that of `node`.
void keep_fabric(NetworkEdit& edit, const FabricSpec& fabric, std::int64_t old_nics,
                 const Node& node) {
  const std::int64_t nics = node.nics;
  const LeafMap leaves(fabric, old_nics);
  if (fabric.kind == FabricKind::kRailOptimized || fabric.kind == FabricKind::kRailOnly ||
      fabric.rails > 0) {
    // A node's NICs are spread evenly over the rails, so the number of rails must divide `nics`.
    // In a rail-only fabric, every host also needs a NIC on every rail.
    std::int64_t rails = std::gcd(leaves.rails(), nics);
    if (fabric.kind == FabricKind::kRailOnly) rails = std::gcd(rails, nics_per_host(node));
    if (rails != LeafMap(fabric, nics).rails()) edit.set("fabric.rails", rails);
  }
  if (has_leaves_and_spines(fabric) || fabric.kind == FabricKind::kDragonfly)
    set_nics_per_leaf(edit, leaves.nics_per_leaf());
  // Overriding the node or the leaf size discards the configured number of spines, so set it again.
  if (fabric.spines > 0) edit.set("fabric.spines", fabric.spines);
  if (fabric.kind == FabricKind::kFullMesh)
    edit.set("fabric.nodes_per_pod", divided_up(leaves.nics_per_leaf(), nics));
}

/// Returns the price of the NICs in one node of `topology` minus the price of the NICs in `share`
/// nodes of `base`. Returns nullopt if either NIC model is missing from the catalog.
std::optional<Dollars> extra_nic_price(const Topology& base, const Topology& topology,
                                       double share) {
  const NetworkPart* const before = find_nic(base.hardware, base.node.nic_bandwidth);
  const NetworkPart* const after = find_nic(topology.hardware, topology.node.nic_bandwidth);
  if (before == nullptr || after == nullptr) return std::nullopt;
  return Dollars(
      std::round((after->price * static_cast<double>(topology.node.installed_nics()) -
                  before->price * (static_cast<double>(base.node.installed_nics()) * share))
                     .value()));
}

}  // namespace

void regroup_nodes(NetworkEdit& edit, const std::string& value) {
  const Topology topology = edit.current();
  const Node& node = topology.node;
  const std::int64_t gpus = read_nvlink_domain(topology, value);
  if (gpus == node.installed_gpus()) return;
  const std::int64_t nics = edit.is_varied("node.nics")
                                ? node.nics
                                : gpus * node.installed_nics() / node.installed_gpus();
  edit.set("node.gpus", gpus);
  edit.set("node.nics", nics);
  edit.set("num_nodes", divided_up(topology.num_nodes * node.installed_gpus(), gpus));
  const auto scale = [&](const char* path, double amount, const char* unit) {
    const double per_gpu = amount / static_cast<double>(node.installed_gpus());
    if (amount > 0) edit.set(path, number_text(per_gpu * static_cast<double>(gpus)) + unit);
  };
  if (!node.is_host_power_assumed) scale("node.host_power", node.host_power.value(), " W");
  scale("node.host_memory", static_cast<double>(node.host_memory.value()) / 1e9, " GB");
  scale("node.host_memory_bandwidth", node.host_memory_bandwidth.value() / 1e9, " GB/s");
  keep_fabric(edit, topology.fabric, node.installed_nics(), {.gpus = gpus, .nics = nics});
}

void follow_server_price(NetworkEdit& edit) {
  const Topology& base = edit.base();
  const Topology topology = edit.current();
  if (server_price(base) == Dollars(0) || server_price(topology) > Dollars(0) ||
      topology.device.name != base.device.name || edit.is_varied("node_purchase_price") ||
      edit.is_varied("server"))
    return;
  const double share = static_cast<double>(topology.node.installed_gpus()) /
                       static_cast<double>(base.node.installed_gpus());
  const Dollars price = server_price(base) * share;
  const std::optional<Dollars> of_nics = extra_nic_price(base, topology, share);
  const Dollars extra = of_nics && price + *of_nics > Dollars(0) ? *of_nics : Dollars(0);
  if (!edit.set("server_purchase_price", number_text((price + extra).value()) + " USD")) return;
  if (extra != Dollars(0))
    edit.note("repriced_nics",
              "a server's NICs cost " + money_text(Dollars(std::abs(extra.value()))) +
                  (extra > Dollars(0) ? " more" : " less"),
              {{"extra_usd", number_text(extra.value())}});
  else if (!of_nics && topology.node.nic_bandwidth != base.node.nic_bandwidth)
    edit.note("unpriced_nics",
              "servers keep their price, as the catalog has no price for both NICs");
}

}  // namespace stepcast
