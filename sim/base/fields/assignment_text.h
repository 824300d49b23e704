// Formats the value of a field for an error message.
#pragma once

#include <string>
#include <string_view>

#include "sim/base/fields/field_table.h"

namespace stepcast {

/// Looks up the last component of the dotted `path` in `table`, and returns that field's value in
/// `owner`, formatted like `= 8` or `= "ring"`. Returns "" if the field does not exist, is unset or
/// is an object.
template <typename Owner>
std::string assignment_text(FieldTable<Owner> table, const Owner& owner, std::string_view path) {
  const FieldRow<Owner>* const row = find_field(table, path.substr(path.rfind('.') + 1));
  if (!row) return "";
  const FieldValue value = row->get(owner);
  const std::string text = value_text(row->spec, value);
  if (text.empty()) return "";
  const bool quoted = std::holds_alternative<std::string>(value) || row->spec.choices;
  return quoted ? "= \"" + text + "\"" : "= " + text;
}

}  // namespace stepcast
