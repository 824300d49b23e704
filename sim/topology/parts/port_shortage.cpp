#include "sim/topology/parts/port_shortage.h"

#include <algorithm>
#include <cmath>

#include "sim/topology/parts/catalog.h"
#include "sim/topology/shapes/leaf_spine.h"

namespace stepcast {
namespace {

/// Returns how many ports of `speed` the cables in `shortage` would occupy on the switch `part`, or
/// 0 if a cable is too fast for that switch.
std::int64_t ports_needed(const PortShortage& shortage, const NetworkPart& part,
                          BytesPerSec speed) {
  double load = 0;
  for (const auto& [cables, words] : shortage.cables) {
    const std::int64_t ports = ports_at(part, cables.speed);
    if (ports == 0) return 0;
    load += static_cast<double>(cables.count) / static_cast<double>(ports);
  }
  return static_cast<std::int64_t>(
      std::ceil(load * static_cast<double>(ports_at(part, speed)) * (1 - 1e-9)));
}

/// Returns the cheapest catalog switch of the same network technology that has enough ports, or
/// null if there is none.
const NetworkPart* larger_switch(const PortShortage& shortage, const NetworkHardware& hardware,
                                 BytesPerSec speed) {
  const NetworkPart* cheapest = nullptr;
  for (const NetworkPart* part : parts_of_type(hardware, PartType::kSwitch)) {
    const std::int64_t needed = ports_needed(shortage, *part, speed);
    if (part->network == shortage.part->network && needed > 0 && needed <= ports_at(*part, speed) &&
        (cheapest == nullptr || part->price < cheapest->price))
      cheapest = part;
  }
  return cheapest;
}

}  // namespace

std::string shortage_text(const PortShortage& shortage, const NetworkHardware& hardware) {
  const BytesPerSec speed = shortage.cables.front().first.speed;
  const std::int64_t needed = ports_needed(shortage, *shortage.part, speed);
  std::string uses;
  for (const auto& [cables, words] : shortage.cables)
    if (cables.count > 0)
      uses += (uses.empty() ? "" : ", ") + std::to_string(cables.count) + " " + words +
              (cables.speed == speed ? "" : " at " + link_speed_text(cables.speed));
  const bool is_in_catalog = find_part(hardware, shortage.part->name) != nullptr;
  std::string fixes = shortage.smaller;
  const auto offer = [&](const std::string& fix) { fixes += (fixes.empty() ? "" : ", or ") + fix; };
  if (!is_in_catalog && !shortage.is_spine)
    offer("network_hardware.switch_ports = " + std::to_string(needed));
  else if (const NetworkPart* const larger = larger_switch(shortage, hardware, speed))
    offer(std::string("network_hardware.") + (shortage.is_spine ? "spine_switch" : "switch") +
          " = \"" + larger->name + "\" (" + std::to_string(ports_at(*larger, speed)) + " ports)");
  else
    offer("a switch with " + std::to_string(needed) + " ports in network_hardware.parts");
  return shortage.what + " needs " + std::to_string(needed) + " ports of " +
         link_speed_text(speed) + " (" + uses + "), but " +
         (is_in_catalog ? shortage.part->name : "the switch") + " has " +
         std::to_string(ports_at(*shortage.part, speed)) + ", so the list builds it from " +
         std::to_string(shortage.switches) + " switches. What fits: " + fixes + ".";
}

std::string fitting_leaf_text(const FabricSite& site) {
  const std::int64_t nics = max_nics_per_leaf(site.fabric, site.nics, site.switches);
  const std::int64_t per_node = LeafMap(site.fabric, site.nics.count).nics_per_rail();
  if (nics == 0) return "";
  return nics < per_node || (site.fabric.nics_per_leaf > 0 && per_node > 1)
             ? "fabric.nics_per_leaf = " + std::to_string(nics)
             : "fabric.nodes_per_leaf = " + std::to_string(nics / per_node);
}

}  // namespace stepcast
