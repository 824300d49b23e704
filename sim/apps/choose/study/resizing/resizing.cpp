#include "sim/apps/choose/study/resizing/resizing.h"

#include <algorithm>

#include "sim/apps/choose/study/resizing/steps.h"
#include "sim/topology/parts/catalog.h"
#include "sim/topology/parts/sizing.h"
#include "sim/topology/site_nodes.h"

namespace stepcast {
namespace {

std::int64_t nodes_of_job(const Topology& topology, std::int64_t num_gpus) {
  if (num_gpus <= 0) return topology.num_nodes;
  return count_nodes(topology.groups_for(std::min(num_gpus, topology.num_gpus())));
}

void set_network_kind(NetworkEdit& edit, const NetworkKind& kind) {
  for (const std::string& change : network_changes(kind, edit.current())) {
    const std::size_t start = change.find('.') + 1, equals = change.find('=');
    const std::string path = change.substr(start, equals - start),
                      value = change.substr(equals + 1);
    if (value == "null")
      edit.remove(path);
    else
      edit.set(path, value);
  }
}

void note_slots(NetworkEdit& edit) {
  const Topology topology = edit.current();
  const Node& node = topology.node;
  const BytesPerSec pcie = topology.device.capabilities().pcie_bandwidth;
  if (num_slots(node) > 0 &&
      node.nic_bandwidth * static_cast<double>(node.nics_per_slot) > node.slot_bandwidth)
    edit.note("slot_limits_nic",
              "PCIe slots of " + link_speed_text(node.slot_bandwidth) + " limit the NICs");
  else if (num_slots(node) == 0 && pcie > BytesPerSec{} && node.nic_bandwidth > pcie)
    edit.note("nic_needs_slots", "each NIC needs several PCIe slots of " + link_speed_text(pcie));
}

}  // namespace

VariedNetwork resize_network(NetworkEdit edit, const NetworkVariant& variant) {
  const NetworkKind* const kind = variant.kind;
  const bool has_nics = nics_of(edit.base()).count > 0 && nics_of(edit.current()).count > 0;
  if (kind != nullptr && has_nics) drop_foreign_switch(edit, *kind);
  if (kind != nullptr) set_network_kind(edit, *kind);
  if (has_nics) {
    const std::int64_t nodes = nodes_of_job(edit.current(), variant.num_gpus);
    follow_port_speed(edit);
    if (kind != nullptr) choose_ecmp_switches(edit, *kind, nodes);
    note_kept_quote(edit);
    follow_link_speeds(edit);
    follow_leaves(edit, nodes);
    note_slots(edit);
  }
  if (!variant.nvlink_domain.empty()) regroup_nodes(edit, variant.nvlink_domain);
  follow_server_price(edit);
  return edit.result();
}

}  // namespace stepcast
