// The catalog of parts: the shipped ones, and those that a topology adds or gives a price.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"
#include "sim/topology/parts/part.h"

namespace stepcast {

std::span<const NetworkPart> shipped_parts();

/// Returns the parts of one type, the topology's before the shipped ones. The pointers live as long
/// as `hardware`.
std::vector<const NetworkPart*> parts_of_type(const NetworkHardware& hardware, PartType type);

/// Returns the part with this name, or null.
const NetworkPart* find_part(const NetworkHardware& hardware, std::string_view name);

/// Returns the first NIC with this bandwidth, or null.
const NetworkPart* find_nic(const NetworkHardware& hardware, BytesPerSec bandwidth);

/// Replaces a part's price with the user's.
void set_quote(NetworkPart& part, Dollars price);

/// Reads a topology's `network_hardware`.
NetworkHardware read_hardware(const JsonValue& value, Problems& problems);

/// Reads the optional field `key`, which names a part of `type`. Returns null if it is absent or
/// names no such part; the latter is reported.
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
