#include "sim/apps/interop/importers/data_sets/python_json.h"

#include <algorithm>
#include <charconv>

#include "sim/base/copy_json.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr std::size_t kEscapeSize = 6;

/// Returns the UTF-16 code unit of the escape \uXXXX with which `text` begins, or -1.
int escaped_code_unit(std::string_view text) {
  int unit = -1;
  if (text.size() < kEscapeSize || !text.starts_with("\\u")) return unit;
  const char* const end = text.data() + kEscapeSize;
  return std::from_chars(text.data() + 2, end, unit, 16).ptr == end ? unit : -1;
}

/// Copies the escape sequence at the start of `text` to `out`, replacing a NUL or an unpaired
/// surrogate with U+FFFD. Returns the number of bytes consumed.
std::size_t copy_escape(std::string_view text, std::string& out) {
  const int unit = escaped_code_unit(text);
  const bool is_pair = unit >> 10 == 0xd800 >> 10 &&
                       escaped_code_unit(text.substr(kEscapeSize)) >> 10 == 0xdc00 >> 10;
  const bool is_invalid = unit == 0 || (unit >> 11 == 0xd800 >> 11 && !is_pair);
  const std::size_t size = is_pair ? 2 * kEscapeSize : is_invalid ? kEscapeSize : 2;
  out += is_invalid ? "\\ufffd" : text.substr(0, size);
  return std::min(size, text.size());
}

/// Copies the number, constant or punctuation at the start of `text` to `out`. NaN and Infinity
/// become null, and a very long integer gets an exponent so that it parses as a double. Returns the
/// number of bytes consumed.
std::size_t copy_literal(std::string_view text, std::string& out) {
  constexpr std::size_t kSafeDigits = 18;
  const std::string_view word =
      text.substr(0, std::max<std::size_t>(text.find_first_of(",:[]{}\" \t\r\n"), 1));
  out += is_one_of(word, {"NaN", "Infinity", "-Infinity"}) ? "null" : word;
  if (word.size() > kSafeDigits && word.find_first_not_of("-0123456789") == std::string_view::npos)
    out += "e0";
  return word.size();
}

}  // namespace

JsonValue parse_python_json(std::string_view text, const std::string& file) {
  std::string standard;
  bool is_in_string = false;
  while (!text.empty()) {
    std::size_t size = 1;
    if (text.front() == '"') is_in_string = !is_in_string;
    if (is_in_string && text.front() == '\\')
      size = copy_escape(text, standard);
    else if (is_in_string)
      standard += text.front();
    else
      size = copy_literal(text, standard);
    text.remove_prefix(size);
  }
  return parse_json(std::move(standard), file).root();
}

std::optional<JsonValue> structure_in(const JsonValue& value) {
  if (value.is_array() || value.is_object()) return value;
  const std::string text = value.as_string().value_or("");
  if (text.find_first_of("[{") != 0) return std::nullopt;
  try {
    return parse_python_json(text, value.problem("").file);
  } catch (const Error&) {
    return std::nullopt;  // The string starts with '[' or '{' but is not valid JSON.
  }
}

std::string one_line_json(const JsonValue& value) {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  copy_json(json, value);
  std::string text = json.text();
  text.pop_back();  // remove the trailing newline
  return text;
}

}  // namespace stepcast
