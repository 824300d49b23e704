// The switches that a network may be designed with.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "sim/topology/network_kinds.h"

namespace stepcast {

struct SwitchOffer {
  const NetworkKind* kind = nullptr;
  /// The switch's name in the parts catalog; empty for a custom switch that the topology specifies.
  std::string part;
  std::string label;    ///< the display name, such as "Ethernet"
  std::string profile;  ///< the network profile; empty for the topology's
  /// Whether this is the topology's own switch. Fields such as `switch_price` apply only to that
  /// one.
  bool is_own = false;

  bool is_hashed() const { return kind->queue_pairs > 0; }
};

struct SwitchOffers {
  std::vector<SwitchOffer> all;
  std::vector<std::string> notes;  ///< sentences on how the topology's quotes limit the offers
};

/// Returns the switches of the given `kinds` (empty: all kinds) from the topology's
/// `switches_on_offer`, or else from the catalog. A custom switch that the topology specifies
/// replaces the catalog's switches of its kind, and is the only offer unless others are requested.
/// Throws Error(kUsage) for a kind without a switch.
SwitchOffers switch_offers(const Topology& topology, std::span<const NetworkKind* const> kinds);

/// Returns whether the topology states one price for all cables or transceivers, which holds only
/// for the topology's port speed.
bool quotes_one_link_speed(const NetworkHardware& hardware);

}  // namespace stepcast
