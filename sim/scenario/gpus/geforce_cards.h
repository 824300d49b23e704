// Maps common names of GeForce cards, such as "4090", "rtx5060ti" or "GeForce RTX 3060 12GB", to
// topologies.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/json_document.h"
#include "sim/scenario/scenario.h"
#include "sim/topology/device_naming.h"

namespace stepcast {

/// Returns the name of the single-GPU desktop topology for the consumer card `name`. Returns "" for
/// any other name, including a topology name such as "rtx3090-8".
std::string desktop_of_card(const std::string& name, const Library& library);

/// Returns the name of a topology for `gpus` cards of the type `card`. For one card, this is the
/// card's desktop topology. For several, it is the card's server topology if one exists, and
/// otherwise a desktop with up to 8 cards, such as "rtx3060-2".
std::string machine_of_cards(const DeviceNaming& card, std::int64_t gpus);

/// Generates the topology for a name such as "rtx3060-2": a copy of the card's single-GPU desktop
/// with 2 to 8 cards in identical PCIe slots. Returns nullopt for any other name, and for a card
/// that has a server topology.
std::optional<JsonDocument> find_desktop_of_cards(const std::string& name, const Library& library);

/// Returns the names of the three known cards whose model numbers are nearest to that in `name`,
/// or none if `name` does not look like a GeForce card.
std::vector<std::string> nearest_geforce_cards(const std::string& name, const Library& library);

}  // namespace stepcast
