// Simplifies the switches of a network to individual leaves and merged groups of spines. Adaptive
// routing spreads a leaf's traffic over all its spines, so those spines act as one switch with
// their combined bandwidth.
#pragma once

#include <cstddef>
#include <limits>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "sim/apps/interop/topologies/fabric_sketch.h"

namespace stepcast {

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

}  // namespace stepcast
