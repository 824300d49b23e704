// Matches the switches of an imported network with the switch models in stepcast's hardware
// catalog.
#pragma once

#include <optional>

#include "sim/apps/interop/topologies/regular_fabric.h"
#include "sim/base/json_document.h"
#include "sim/base/json_writer.h"

namespace stepcast {

/// Writes the topology's "network_hardware" object. It lists the switch models that the imported
/// file reports or, failing that, the switches' port counts. Writes nothing if the file reports
/// neither. `hardware` is the network hardware of the base topology, and `inherited` is the same
/// hardware as JSON.
void write_switch_models(JsonWriter& json, const WiredNodes& nodes, const NetworkHardware& hardware,
                         const std::optional<JsonValue>& inherited);

}  // namespace stepcast
