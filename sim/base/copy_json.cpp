#include "sim/base/copy_json.h"

#include "sim/base/plain_text.h"

namespace stepcast {

void copy_json(JsonWriter& json, const JsonValue& value) {
  if (value.is_object()) {
    json.begin_object();
    for (const std::string& key : value.keys()) {
      json.key(key);
      copy_json(json, *value.member(key));
    }
    json.end_object();
  } else if (value.is_array()) {
    json.begin_array(JsonWriter::Layout::kOneLine);
    for (const JsonValue& element : value.elements()) copy_json(json, element);
    json.end_array();
  } else if (const auto text = value.as_string()) {
    json.value(*text);
  } else if (const auto truth = value.as_boolean()) {
    json.value(*truth);
  } else if (const auto whole = value.as_integer()) {
    // Transformers rejects an integer where its configuration has a float.
    value.is_float() ? json.float_value(*whole) : json.value(*whole);
  } else if (const auto number = value.as_number()) {
    json.value(*number);
  } else {
    json.null();
  }
}

JsonValue parse_json_or_text(const std::string& text) {
  try {
    return parse_json(text, "").root();
  } catch (const Error&) {
    std::string quoted;
    append_json_string(quoted, text);
    return parse_json(quoted, "").root();
  }
}

std::string json_or_text(const JsonValue& value) {
  if (auto text = value.as_string()) return std::move(*text);
  if (const auto whole = value.as_integer()) return std::to_string(*whole);
  JsonWriter json(JsonWriter::Layout::kOneLine);
  copy_json(json, value);
  const std::string text = json.text();
  return text.substr(0, text.find('\n'));
}

std::optional<JsonValue> member_at(const JsonValue& root, std::string_view path) {
  std::optional<JsonValue> value = root;
  for (const std::string& key : split_at(path, "."))
    if (value) value = value->member(key);
  return value;
}

}  // namespace stepcast
