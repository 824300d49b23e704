// Parses the non-standard JSON that Python's json module can write, for example with NaN and
// Infinity.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "sim/base/json_document.h"

namespace stepcast {

/// Like parse_json(), but accepts Python's extensions. NaN and Infinity become null, an escaped NUL
/// or unpaired surrogate becomes U+FFFD, and an integer that may not fit in 64 bits becomes a
/// double.
JsonValue parse_python_json(std::string_view text, const std::string& file);

/// Returns `value` itself if it is a list or an object. If `value` is a string that contains a JSON
/// list or object, returns the parsed contents. Otherwise returns nullopt.
std::optional<JsonValue> structure_in(const JsonValue& value);

/// Serializes `value` as single-line JSON, as the tojson filter of a chat template does.
std::string one_line_json(const JsonValue& value);

}  // namespace stepcast
