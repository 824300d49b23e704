// Defines a candidate network design, and functions that describe it as text.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>

#include "sim/apps/choose/design/switch_offers.h"

namespace stepcast {

/// The default limit on oversubscription. Llama 3's cluster has this ratio between its pods.
inline constexpr double kUsualMaxOversubscription = 7;
/// Limits on the number of parallel network planes. kUsualMaxPlanes is the default, because few
/// NICs can split their port among more than two planes. kMaxDesignedPlanes is the maximum, because
/// no NIC supports more than eight.
inline constexpr std::int64_t kUsualMaxPlanes = 2, kMaxDesignedPlanes = 8;

struct DesignLimits {
  double oversubscription = kUsualMaxOversubscription;
  /// The maximum number of planes. 0 selects the larger of kUsualMaxPlanes and the number in the
  /// user's topology.
  std::int64_t planes = 0;

  std::int64_t max_planes(const FabricSpec& own) const {
    return planes > 0 ? planes : std::max(kUsualMaxPlanes, own.planes);
  }
};

struct NetworkDesign {
  SwitchOffer offer;
  FabricSpec fabric;         ///< `rails` and `nics_per_leaf` are always set
  bool has_uplinks = false;  ///< false if the NICs of each rail fit on one switch
  /// The total bandwidth of the NICs, divided by the bandwidth of the narrowest network level above
  /// them.
  double oversubscription = 1;
  /// `leaf_nodes` is the number of nodes under one leaf switch. `pod_nodes` is the number in one
  /// pod or dragonfly group, or 0 if the design has neither.
  std::int64_t leaf_nodes = 1, pod_nodes = 0;

  bool is_dragonfly() const {
    return fabric.kind == FabricKind::kDragonfly || fabric.kind == FabricKind::kDragonflyPlus;
  }
  /// Returns whether the network is non-blocking: every pair of NICs has a path at the NICs' full
  /// speed.
  bool is_non_blocking() const {
    return oversubscription <= 1 && !is_dragonfly() && fabric.kind != FabricKind::kRailOnly;
  }
};

/// Returns the network's technology and shape, such as "Ethernet, rail-only".
std::string design_family(const NetworkDesign& design);
/// Returns the network's technology, shape and oversubscription, such as "Ethernet, rail-only,
/// 3:1".
std::string design_label(const NetworkDesign& design);
/// Returns a description that uniquely identifies the design, such as "Ethernet with tomahawk5, 8
/// rails, 96 NICs per leaf at 3:1, uplinks of 800 Gb/s".
std::string design_description(const NetworkDesign& design);
/// Formats an oversubscription ratio, such as "3:1".
std::string ratio_text(double oversubscription);

}  // namespace stepcast
