// Finds the regular kind of fabric that has the wiring of an imported network.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "sim/interop/topologies/fabric_sketch.h"
#include "sim/interop/topologies/switch_levels.h"

namespace stepcast {

/// An imported network, ready to be written as a topology: each host of `sketch` is one node, each
/// port is one NIC, and `levels` groups the switches by tier.
struct WiredNodes {
  FabricSketch& sketch;
  const SwitchLevels& levels;  ///< with speeds in bytes per second
  double nic = 0;              ///< the usual bandwidth of a NIC, in bytes per second
  std::size_t planes = 1;
  /// The number of NICs that fit on one leaf switch, if a leaf in the sketch may represent several
  /// physical switches; otherwise 0.
  std::size_t max_nics_per_leaf = 0;
};

/// Uplinks of one leaf that have failed or are slow.
struct UplinkFault {
  std::size_t leaf = 0, uplinks = 0;
  double speed = 0;  ///< remaining fraction of the nominal speed
  std::string leaf_name;
};

struct RegularFabric {
  std::string kind;
  std::vector<std::pair<std::string, std::variant<double, std::string>>> fields = {};
  std::vector<UplinkFault> faults = {};
};

/// Returns the number of rails that one leaf of a Slurm topology represents. Such a leaf often
/// describes a group of nodes with one physical switch per rail. The result is the smallest rail
/// count at which the NICs fit into the switches, or 1 if there is none.
std::size_t rails_in_one_leaf(const WiredNodes& nodes);

/// Returns the fabric if it is regular. Orders the nodes leaf by leaf in any case, and a node's
/// NICs rail by rail if that makes it regular. Adds its assumptions to the notes of the sketch.
std::optional<RegularFabric> regular_fabric(const WiredNodes& nodes);

/// Approximates an irregular network by a two-level fabric with identical leaves and the same total
/// bandwidth.
RegularFabric approximate_fabric(const WiredNodes& nodes);

}  // namespace stepcast
