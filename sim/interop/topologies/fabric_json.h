// Writes the `fabric` of an imported network: as a regular shape if one describes it exactly, and
// otherwise as a graph.
#pragma once

#include <optional>
#include <string>

#include "sim/base/json_document.h"
#include "sim/base/json_writer.h"
#include "sim/interop/topologies/regular_fabric.h"

namespace stepcast {

/// Writes the topology's "fabric" object, and returns a summary such as "2 leaves of 4 nodes under
/// 1 spine". The hosts are reordered leaf by leaf. `inherited` is the fabric that the object
/// replaces.
std::string write_imported_fabric(JsonWriter& json, const WiredNodes& nodes,
                                  const std::optional<JsonValue>& inherited);

}  // namespace stepcast
