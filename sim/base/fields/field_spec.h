// What a field of a JSON object is, apart from the struct that stores it: key, type, range and
// description. field_table.h binds such a declaration to a member.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "sim/base/json_fields.h"

namespace stepcast {

class JsonWriter;

/// The value of a field; std::monostate means that it is not set. An enumerator is its index, and a
/// quantity is a number of bytes, seconds or bytes per second.
using FieldValue = std::variant<std::monostate, bool, std::int64_t, double, std::string>;

enum class FieldType : std::uint8_t {
  kInteger,
  kNumber,
  kBoolean,
  kText,
  kChoice,
  kBytes,
  kSeconds,
  kBandwidth,
  kObject,  ///< It has members.
  kCustom,  ///< Its row reads and writes the JSON value.
};

using Names = std::span<const std::string_view>;

struct FieldSpec {
  std::string_view key;
  std::string_view description;  ///< Markdown, on one line
  FieldType type = FieldType::kCustom;
  /// Of numbers. Quantities are positive unless `min` is 0, and at most `max`.
  NumberRange range = {.min = 1};
  Names (*choices)() = nullptr;
  /// Describes a default that is not a constant, or that stands for something else.
  std::string_view default_text = {};
  /// Completes "requires ...", for a field that has a meaning only under a condition.
  std::string_view condition = {};
  std::string_view topic = {};        ///< groups the fields of one table
  std::string_view json_schema = {};  ///< of kCustom
  bool required = false;
  bool always_written = false;  ///< even if it has its default
  bool searched = false;        ///< `stepcast search` varies it
  bool pinnable = false;        ///< a plan pattern may name it
};

/// A field with its default and its members, for the reference tables and the JSON Schema.
struct FieldDescription {
  const FieldSpec* spec = nullptr;
  FieldValue default_value = {};
  std::vector<FieldDescription> members = {};
};

/// Returns a list of numbers or texts as JSON, or "" if it is empty: what a custom field writes.
std::string json_list(const std::vector<std::string>& elements, bool quoted = false);

/// Reads a scalar field. Returns `current` if the key is absent, and a value in range after an
/// error, which goes to the problems of `fields`. A choice is returned in the form of `current`.
FieldValue read_value(Fields& fields, const FieldSpec& spec, const FieldValue& current,
                      bool required);

/// Writes a scalar value as read_value() reads it.
void write_value(JsonWriter& json, const FieldSpec& spec, const FieldValue& value);

/// Returns a scalar value for messages, without quotes: "8", "ring", "true".
std::string value_text(const FieldSpec& spec, const FieldValue& value);

/// Returns the Markdown table of the fields that have one of `topics`, or of all.
std::string reference_table(const std::vector<FieldDescription>& fields,
                            const std::vector<std::string_view>& topics = {});

}  // namespace stepcast
