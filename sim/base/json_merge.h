// JSON Merge Patch [RFC 7396]: objects are merged member by member, other values are replaced, and
// null removes a member.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "sim/base/json_document.h"

namespace stepcast {

/// Applies the JSON merge patches `changes` to `base` in order and returns the result as one line
/// of JSON. If `keys` is not empty, only those members of the patches are applied.
std::string merged_json(const JsonValue& base, std::span<const JsonValue> changes,
                        std::span<const std::string_view> keys = {});

}  // namespace stepcast
