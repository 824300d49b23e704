// Reads a JSON list whose elements are names from a fixed set.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"

namespace stepcast {

/// Parses a JSON array of names, and returns the index of each in `names`. Records an error for
/// each unknown name, and if `list` is not an array.
std::vector<std::size_t> read_name_list(const JsonValue& list,
                                        std::span<const std::string_view> names,
                                        Problems& problems);

}  // namespace stepcast
