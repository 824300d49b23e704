// One design of a network, and its description in words.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>

#include "sim/design/switch_offers.h"

namespace stepcast {

/// The default limit on oversubscription. Llama 3's cluster has this ratio between its pods.
inline constexpr double kUsualMaxOversubscription = 7;
/// The default and the largest limit on parallel network planes. Few NICs can split their port
/// among more than two planes, and none among more than eight.
inline constexpr std::int64_t kUsualMaxPlanes = 2, kMaxDesignedPlanes = 8;

struct DesignLimits {
  double oversubscription = kUsualMaxOversubscription;
  std::int64_t planes = 0;  ///< 0 means kUsualMaxPlanes, or the topology's if it has more

  std::int64_t max_planes(const FabricSpec& own) const {
    return planes > 0 ? planes : std::max(kUsualMaxPlanes, own.planes);
  }
};

struct NetworkDesign {
  SwitchOffer offer;
  FabricSpec fabric;         ///< `rails` and `nics_per_leaf` are always set
  bool has_uplinks = false;  ///< false if the NICs of each rail fit on one switch
  /// The bandwidth of the NICs over that of the narrowest level above them.
  double oversubscription = 1;
  /// The number of nodes under one leaf, and in one pod or dragonfly group (0 without those).
  std::int64_t leaf_nodes = 1, pod_nodes = 0;

  bool is_dragonfly() const {
    return fabric.kind == FabricKind::kDragonfly || fabric.kind == FabricKind::kDragonflyPlus;
  }
  /// Returns whether any two NICs have a path at their full speed.
  bool is_non_blocking() const {
    return oversubscription <= 1 && !is_dragonfly() && fabric.kind != FabricKind::kRailOnly;
  }
};

/// Returns the kind of network and its shape: "Ethernet, rail-only".
std::string design_family(const NetworkDesign& design);
/// Returns a short name: "Ethernet, rail-only, 3:1".
std::string design_label(const NetworkDesign& design);
/// Returns a text that tells all designs apart: "Ethernet with tomahawk5, 8 rails, 96 NICs per leaf
/// at 3:1, uplinks of 800 Gb/s".
std::string design_description(const NetworkDesign& design);
/// Formats an oversubscription ratio, such as "3:1".
std::string ratio_text(double oversubscription);

}  // namespace stepcast
