// Translates the Chinese terms of training logs, so that one vocabulary serves both languages.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace stepcast {

/// Returns the UTF-8 `text` with English words and ASCII punctuation in place of the known terms.
/// Returns nothing if `text` has no such term.
std::optional<std::string> with_english_terms(std::string_view text);

}  // namespace stepcast
