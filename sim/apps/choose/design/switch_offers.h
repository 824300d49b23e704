// The switches that a network may be designed with.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "sim/base/messages/note.h"
#include "sim/topology/network_kinds.h"

namespace stepcast {

struct SwitchOffer {
  const NetworkKind* kind = nullptr;
  /// The switch's name in the parts catalog; empty for a custom switch that the topology specifies.
  std::string part;
  std::string label;  ///< the display name, such as "Ethernet"
  /// The name of the network profile; empty to keep the profile of the user's topology.
  std::string profile;
  /// Whether the user's topology already uses this switch. Topology fields such as `switch_price`
  /// apply only in that case.
  bool is_own = false;

  bool is_hashed() const { return kind->queue_pairs > 0; }
};

struct SwitchOffers {
  std::vector<SwitchOffer> all;
  /// Notes for the user on how the prices and switch specifications in the topology restrict the
  /// designs.
  std::vector<Note> notes;
};

/// Returns the available switches of the given `kinds`, or of all kinds if `kinds` is empty. They
/// come from the topology's `switches_on_offer` if it is set, and otherwise from the parts catalog.
/// A custom switch in the topology replaces the catalog's switches of its kind; other switches are
/// then returned only if `kinds` or `switches_on_offer` requests them. Throws Error(kUsage) if a
/// requested kind has no switch.
SwitchOffers switch_offers(const Topology& topology, std::span<const NetworkKind* const> kinds);

/// Returns whether the topology specifies one price for all cables, or one price or power for all
/// transceivers. These values are valid only for the topology's port speed, so network designs must
/// then keep that speed.
bool quotes_one_link_speed(const NetworkHardware& hardware);

}  // namespace stepcast
