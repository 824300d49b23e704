// Determines which inherited fields of a topology become outdated when other fields are overridden,
// either by `--set` or by a file that inherits from the topology with `like`.
#pragma once

#include <string>
#include <vector>

#include "sim/base/json_document.h"

namespace stepcast {

/// Returns the fields to drop from the topology `base` when the fields `replaced` are overridden.
/// For example, overriding the rental price drops the date, source and range of the old price.
///
/// Each field is a top-level key ("fabric") or a two-level path ("fabric.rails"). For a two-level
/// path, `replaced` must also list the top-level key.
std::vector<std::string> outdated_topology_keys(const JsonValue& base,
                                                const std::vector<std::string>& replaced);

}  // namespace stepcast
