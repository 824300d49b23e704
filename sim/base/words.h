// Helpers that test whether a string is in a list of names, or parse it as a number without a unit.
#pragma once

#include <algorithm>
#include <charconv>
#include <initializer_list>
#include <optional>
#include <string_view>

namespace stepcast {

inline bool is_one_of(std::string_view word, std::initializer_list<std::string_view> names) {
  return std::ranges::find(names, word) != names.end();
}

/// Parses `word` as a number. Returns nothing unless the entire string is one number that fits into
/// the type.
template <typename Number>
std::optional<Number> number_of(std::string_view word) {
  Number value{};
  const auto [stop, error] = std::from_chars(word.data(), word.data() + word.size(), value);
  if (error != std::errc() || stop != word.data() + word.size()) return {};
  return value;
}

}  // namespace stepcast
