// Checks whether an imported network matches a regular fabric kind (single switch, fat tree,
// rail-optimized or rail-only), and derives its parameters.
#pragma once

#include <cstddef>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "sim/apps/interop/topologies/fabric_sketch.h"

namespace stepcast {

// Simplifies the switches of a network to individual leaves and merged groups of spines. Adaptive
// routing spreads a leaf's traffic over all its spines, so those spines act as one switch with
// their combined bandwidth.

inline constexpr std::size_t kUnusedSwitch = std::numeric_limits<std::size_t>::max();

struct SwitchGroup {
  std::string name;
  /// The number of hops to the nearest leaf switch. Each leaf switch forms its own group, at level
  /// 0.
  std::size_t level = 0;
  std::size_t switches = 0;
};

struct SwitchLevels {
  std::vector<SwitchGroup> groups;
  /// The index in `groups` of each switch of the FabricSketch, or kUnusedSwitch.
  std::vector<std::size_t> group_of;
  /// The total bandwidth of the cables between each pair of switch groups. A key holds two indices
  /// into `groups`, with the group at the lower (or equal) level first.
  std::map<std::pair<std::size_t, std::size_t>, double> links;
  /// The most common speed of a single uplink cable, keyed by the level of its lower end.
  std::map<std::size_t, double> cable_speeds;
};

/// Groups the switches that can carry traffic between the hosts of `sketch`. Adds warnings about
/// missing and slow cables to `sketch`. A cable counts as slow if it is slower than most cables at
/// its level, or than `port_speed`, the speed of a host port.
SwitchLevels switch_levels(FabricSketch& sketch, double port_speed);

/// An imported network, ready to be written as a topology: each host of `sketch` is one node, each
/// port is one NIC, and `levels` groups the switches by tier.
struct WiredNodes {
  FabricSketch& sketch;
  const SwitchLevels& levels;  ///< link speeds must be in bytes per second
  double nic = 0;              ///< the usual bandwidth of a NIC, in bytes per second
  double port = 0;             ///< the usual speed of a cable to a NIC; 0 if the file has no speeds
  std::size_t planes = 1;
  /// The number of NICs that fit on one physical leaf switch. It is nonzero only if a leaf in the
  /// imported description (`sketch`) may represent several physical switches.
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
/// count for which the NICs fit on the switches, or 1 if no rail count fits.
std::size_t rails_in_one_leaf(const WiredNodes& nodes);

/// Returns the regular fabric that matches the network, or nothing if none does. Modifies
/// `nodes.sketch`: the nodes are always sorted by leaf switch, and each node's NICs are reordered
/// by rail if that is needed for a match. Assumptions are added to the sketch's notes.
std::optional<RegularFabric> regular_fabric(const WiredNodes& nodes);

/// Approximates an irregular network by a two-level fabric with identical leaves and the same total
/// bandwidth.
RegularFabric approximate_fabric(const WiredNodes& nodes);

}  // namespace stepcast
