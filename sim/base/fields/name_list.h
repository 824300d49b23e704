// Reads a JSON list whose elements are names from a fixed set.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"

namespace stepcast {

/// Returns the index in `names` of each element of `list`. Adds a problem for each unknown element,
/// and if `list` is no list.
std::vector<std::size_t> read_name_list(const JsonValue& list,
                                        std::span<const std::string_view> names,
                                        Problems& problems);

}  // namespace stepcast
