// The warnings about switches that lack ports. Each says what a switch needs, what the parts list
// has instead, and what would fit.
#pragma once

#include <string>
#include <vector>

#include "sim/topology/parts/fabric_parts.h"

namespace stepcast {

struct PortShortage {
  std::string what;  ///< the switch that lacks ports, as the message names it: "a leaf"
  const NetworkPart* part = nullptr;
  bool is_spine = false;
  /// The cables that end at the switch, each with the words that follow its count: "to NICs".
  std::vector<std::pair<CableBundle, std::string>> cables;
  std::int64_t switches = 0;  ///< the number of physical switches that replace it in the parts list
  std::string smaller;  ///< a setting of the fabric with which one switch suffices; may be empty
};

std::string shortage_text(const PortShortage& shortage, const NetworkHardware& hardware);

/// Returns the largest leaf that fits, as a setting: "fabric.nodes_per_leaf = 32".
std::string fitting_leaf_text(const FabricSite& site);

}  // namespace stepcast
