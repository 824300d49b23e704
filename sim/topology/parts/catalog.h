// The catalog of network hardware (switches, transceivers, cables, NICs and servers). It combines
// the built-in parts with the parts and prices that a topology specifies.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"
#include "sim/topology/parts/part.h"

namespace stepcast {

std::span<const NetworkPart> shipped_parts();

/// Returns all parts of `type`: first the topology's custom parts, then the built-in parts. The
/// pointers are valid as long as `hardware` is.
std::vector<const NetworkPart*> parts_of_type(const NetworkHardware& hardware, PartType type);

/// Returns the part with this name, or null.
const NetworkPart* find_part(const NetworkHardware& hardware, std::string_view name);

/// Returns the first NIC with this bandwidth, or null.
const NetworkPart* find_nic(const NetworkHardware& hardware, BytesPerSec bandwidth);

/// Replaces the catalog price of a hardware component with the user's `price`.
void set_quote(NetworkPart& part, Dollars price);
/// Returns the catalog price of a built-in part that may have a quote, or the price of a custom
/// part. Generic parts are priced from this, because a quote applies only to its own part.
Dollars price_before_quote(const NetworkPart& part);

/// Reads a topology's `network_hardware`.
NetworkHardware read_hardware(const JsonValue& value, Problems& problems);

/// Reads the optional field `key` as the name of a catalog part of `type`, and returns that part.
/// Returns null if the field is absent. If there is no such part, records an error in `fields` and
/// returns null.
const NetworkPart* read_part_name(Fields& fields, std::string_view key,
                                  const NetworkHardware& hardware, PartType type);

/// These functions return an enumerator's name in JSON, such as "switch" for a PartType.
std::string_view name_of(PartType type);
std::string_view name_of(Medium medium);       ///< such as "single_mode"
std::string_view name_of(PriceOrigin origin);  ///< such as "public"
std::string_view name_of(CableRun run);        ///< such as "nic"

/// Returns a link's speed as vendors write it: "400 Gb/s".
std::string link_speed_text(BytesPerSec speed);

}  // namespace stepcast
