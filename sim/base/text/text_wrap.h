// Breaks long lines of text output.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace stepcast {

/// The number of columns that text output stays within.
inline constexpr std::size_t kTextWidth = 100;

/// Breaks `text`, which begins at `column`, after `separator` wherever a line would grow beyond
/// `width`. Further lines are indented to `column`. The result ends with a line break.
std::string wrap_text(const std::string& text, std::size_t column, std::string_view separator = " ",
                      std::size_t width = kTextWidth);

}  // namespace stepcast
