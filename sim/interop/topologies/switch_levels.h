// Reduces the switches of a fabric to leaves and to groups of spines. Adaptive routing spreads a
// leaf's traffic over all its spines, so they act as one switch with the sum of their links.
#pragma once

#include <cstddef>
#include <limits>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "sim/interop/topologies/fabric_sketch.h"

namespace stepcast {

inline constexpr std::size_t kUnusedSwitch = std::numeric_limits<std::size_t>::max();

struct SwitchGroup {
  std::string name;
  std::size_t level = 0;  ///< hops to the nearest leaf; each leaf is a separate group at level 0
  std::size_t switches = 0;
};

struct SwitchLevels {
  std::vector<SwitchGroup> groups;
  std::vector<std::size_t> group_of;  ///< for each switch of the sketch; may be kUnusedSwitch
  /// The total speed of the cables between two groups. In each key, the first group's level is at
  /// most the second's.
  std::map<std::pair<std::size_t, std::size_t>, double> links;
  std::map<std::size_t, double> cable_speeds;  ///< the usual speed of one uplink, by level
};

/// Returns the groups that traffic between the hosts of `sketch` can cross. Adds warnings of
/// missing and slow cables to `sketch`. A cable below `port_speed` is slow in any case.
SwitchLevels switch_levels(FabricSketch& sketch, double port_speed);

}  // namespace stepcast
