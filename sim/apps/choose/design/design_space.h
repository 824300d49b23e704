// Enumerates the network designs that can be built from a given switch.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/apps/choose/design/design_site.h"

namespace stepcast {

/// Returns the designs within `limits` that connect `nodes` nodes with the switch of `offer`: a
/// single switch, two- and three-level Clos networks, rail-only networks and, with adaptive
/// routing, dragonflies. The designs fit the switch's port count, but the caller must still check
/// with list_parts() whether each can be built.
std::vector<NetworkDesign> list_designs(const DesignSite& site, std::int64_t nodes,
                                        const SwitchOffer& offer, const DesignLimits& limits);

}  // namespace stepcast
