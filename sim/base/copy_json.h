// Copies a value from a parsed JSON document to a JsonWriter.
#pragma once

#include "sim/base/json_document.h"
#include "sim/base/json_writer.h"

namespace stepcast {

void copy_json(JsonWriter& json, const JsonValue& value);

/// Parses a value from a command line: "4", "true" and "{...}" are JSON, anything else is text.
JsonValue parse_json_or_text(const std::string& text);

/// Returns a string without its quotes, and any other value as JSON on one line.
std::string json_or_text(const JsonValue& value);

/// Returns the nested member `path` of `root`, such as "plan.tp".
std::optional<JsonValue> member_at(const JsonValue& root, std::string_view path);

}  // namespace stepcast
