// Joins words into a list for a sentence.
#pragma once

#include <string>
#include <vector>

namespace stepcast {

/// Joins `items` into an English list: "a", "a and b" or "a, b and c".
inline std::string joined_with_and(const std::vector<std::string>& items) {
  std::string text;
  for (std::size_t i = 0; i < items.size(); ++i) {
    if (i > 0) text += i + 1 == items.size() ? " and " : ", ";
    text += items[i];
  }
  return text;
}

}  // namespace stepcast
