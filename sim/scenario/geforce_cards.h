// The names by which people know GeForce cards: "4090", "rtx5060ti", "GeForce RTX 3060 12GB".
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/json_document.h"
#include "sim/scenario/scenario.h"
#include "sim/topology/device_naming.h"

namespace stepcast {

/// Returns the topology with one card of the model `name`, or "" if `name` is not a consumer card.
/// The name of a topology, such as "rtx3090-8", is not a card.
std::string desktop_of_card(const std::string& name, const Library& library);

/// Returns the name of the topology with `gpus` such cards, or with as many as one machine holds:
/// the desktop for one card, and for several the server or else a name such as "rtx3060-2".
std::string machine_of_cards(const DeviceNaming& card, std::int64_t gpus);

/// Returns the topology of a name such as "rtx3060-2": the card's desktop with 2 to 8 cards, each
/// in a slot like the first. Returns nothing for any other name, and for a card that has a server.
std::optional<JsonDocument> find_desktop_of_cards(const std::string& name, const Library& library);

/// Returns the names of the three known cards whose model numbers are nearest to that in `name`,
/// or none if `name` does not look like a GeForce card.
std::vector<std::string> nearest_geforce_cards(const std::string& name, const Library& library);

}  // namespace stepcast
