// Writes the "fabric" object of an imported network. It uses a parameterized kind, such as a fat
// tree, if that matches the wiring exactly, and an explicit graph otherwise.
#pragma once

#include <optional>
#include <string>

#include "sim/apps/interop/topologies/regular_fabric.h"
#include "sim/base/json_document.h"
#include "sim/base/json_writer.h"

namespace stepcast {

/// Writes the topology's "fabric" object, and returns a summary such as "2 leaves of 4 nodes under
/// 1 spine". As a side effect, the hosts are sorted by leaf switch. `inherited` is the fabric of
/// the base topology, which the new object replaces.
std::string write_imported_fabric(JsonWriter& json, const WiredNodes& nodes,
                                  const std::optional<JsonValue>& inherited);

}  // namespace stepcast
