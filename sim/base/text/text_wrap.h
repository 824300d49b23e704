// Breaks long lines of text output.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace stepcast {

/// The number of columns that text output stays within.
inline constexpr std::size_t kTextWidth = 100;

/// Wraps `text` to `width` columns, breaking lines only after `separator`. The first line is
/// assumed to start at `column`, and later lines are indented to that column. The result ends with
/// a newline.
std::string wrap_text(const std::string& text, std::size_t column, std::string_view separator = " ",
                      std::size_t width = kTextWidth);

}  // namespace stepcast
