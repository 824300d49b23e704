// Finds the phrases by which the free text in a table's `notes` states a setting. The phrases are
// part of the tables' format (tools/manual/measurement-tables.md).
#pragma once

#include <optional>
#include <string_view>

namespace stepcast {

/// Returns the text after the first occurrence of `phrase` that describes the row itself, or
/// nothing if there is none. An occurrence does not count if the words beside it negate it ("not
/// Muon", "Muon was disabled") or only compare with it ("faster than with Muon"). The phrase is
/// case-sensitive, and those words are not.
std::optional<std::string_view> text_after_phrase(std::string_view notes, std::string_view phrase);

inline bool states_phrase(std::string_view notes, std::string_view phrase) {
  return text_after_phrase(notes, phrase).has_value();
}

}  // namespace stepcast
