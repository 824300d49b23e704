// Copies a value from a parsed JSON document to a JsonWriter.
#pragma once

#include "sim/base/json_document.h"
#include "sim/base/json_writer.h"

namespace stepcast {

void copy_json(JsonWriter& json, const JsonValue& value);

/// Parses a value from a command line: "4", "true" and "{...}" are JSON, anything else is text.
JsonValue parse_json_or_text(const std::string& text);

}  // namespace stepcast
