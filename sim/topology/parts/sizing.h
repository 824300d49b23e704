// The switches that a fabric is built from, and how much fits on one of them.
#pragma once

#include "sim/topology/topology.h"

namespace stepcast {

/// The radix of a switch that is not in the catalog, unless the topology states it.
inline constexpr std::int64_t kDefaultRadix = 64;

/// A number of parallel cables.
struct CableBundle {
  BytesPerSec speed;
  std::int64_t count = 0;
};

/// Returns the fewest cables of `speed` that carry `bandwidth`. Throws Error(kUnsupported) for
/// more than a million.
CableBundle bundle_for(BytesPerSec bandwidth, BytesPerSec speed);

/// Returns the links of `speed` that a switch has ports for. A link takes a port of the slowest
/// mode that carries it. Returns 0 if the link is faster than all modes.
std::int64_t ports_at(const NetworkPart& part, BytesPerSec speed);

/// The NICs that a fabric is sized for: the largest count in any node, and the highest bandwidth.
struct NodeNics {
  std::int64_t count = 0;
  BytesPerSec bandwidth{};
};
NodeNics nics_of(const Topology& topology);

struct FabricSwitches {
  NetworkPart leaf, spine;  ///< `spine` serves all levels above the leaves
  BytesPerSec port;         ///< the speed of a cable to a NIC
  bool is_usual = false;    ///< whether `leaf` is the catalog's default for the NICs
};

/// Returns the switches of one of the topology's fabrics: the parts that the topology names, the
/// switch that it describes by figures, or the catalog's default for the network and the NIC speed.
/// A default with fewer than kDefaultRadix ports is used only if it suits the fabric at any cluster
/// size. A switch that is not in the catalog has one port per cage, and the price per capacity of
/// the nearest catalog switch.
FabricSwitches switches_of(const Topology& topology, const FabricSpec& fabric);

/// Returns the cables from one NIC to its leaf, in one plane.
CableBundle nic_cables(const FabricSpec& fabric, BytesPerSec nic_bandwidth,
                       const FabricSwitches& switches);

/// Returns cables that carry `bandwidth` between switches. They have the speed `wanted` if the
/// switches have ports of that speed, and else the speed of the cables to NICs.
CableBundle switch_cables(BytesPerSec bandwidth, BytesPerSec wanted, const NetworkPart& lower,
                          const FabricSwitches& switches);

/// Returns the uplinks of one leaf of a fabric with leaves and spines.
CableBundle leaf_uplinks(const FabricSpec& fabric, NodeNics nics, const FabricSwitches& switches);

/// Returns the most NICs that a leaf has ports for besides its uplinks, or 0 if there is no port
/// for one. The number is a multiple or a divisor of the NICs that a node has on a rail. The
/// fabric's own leaf size is ignored.
std::int64_t max_nics_per_leaf(const FabricSpec& fabric, NodeNics nics,
                               const FabricSwitches& switches);

}  // namespace stepcast
