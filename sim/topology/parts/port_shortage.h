// Formats the warning for a switch with too few ports. The warning gives the number of ports
// needed, the number of switches that the parts list uses instead, and settings that would avoid
// the shortage.
#pragma once

#include <string>
#include <vector>

#include "sim/topology/parts/fabric_parts.h"

namespace stepcast {

struct PortShortage {
  std::string what;  ///< the switch that lacks ports, as the message names it: "a leaf"
  const NetworkPart* part = nullptr;
  bool is_spine = false;
  /// The groups of cables that end at the switch, each with its label for the message, such as "to
  /// NICs".
  std::vector<std::pair<CableBundle, std::string>> cables;
  /// The number of physical switches that the parts list uses to build this one logical switch.
  std::int64_t switches = 0;
  /// A suggested setting with which one switch would suffice, such as "fabric.nodes_per_leaf = 32".
  /// It may be empty.
  std::string smaller;
};

std::string shortage_text(const PortShortage& shortage, const NetworkHardware& hardware);

/// Returns the setting with the most nodes per leaf that one physical switch has ports for, such as
/// "fabric.nodes_per_leaf = 32". Returns "" if there is none.
std::string fitting_leaf_text(const FabricSite& site);

}  // namespace stepcast
