// Finds the switches of an imported network in the catalog of parts.
#pragma once

#include <optional>

#include "sim/base/json_document.h"
#include "sim/base/json_writer.h"
#include "sim/interop/topologies/regular_fabric.h"

namespace stepcast {

/// Writes the member `network_hardware` with the models or the ports that the file states for its
/// switches, and nothing if it states none. `port_speed` is that of a cable to a NIC. `hardware`
/// comes from the base topology, and `inherited` is its JSON.
void write_switch_models(JsonWriter& json, const WiredNodes& nodes, double port_speed,
                         const NetworkHardware& hardware,
                         const std::optional<JsonValue>& inherited);

}  // namespace stepcast
