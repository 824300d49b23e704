// Shortens a document so that it fits on one terminal screen.
#pragma once

#include <cstddef>
#include <string>

#include "sim/base/document/document.h"

namespace stepcast {

inline constexpr std::size_t kScreenLines = 24;

/// Returns the number of lines that `text` takes on a terminal of kTextWidth columns.
std::size_t screen_lines_of(const std::string& text);

/// Renders `document` as text, omitting optional blocks and table rows until it fits in `lines`
/// lines. Content with the lowest priority (Need) is omitted first, starting from the end of the
/// document. Essential content is never omitted, so the result can still exceed `lines`.
std::string to_screen(const Document& document, std::size_t lines = kScreenLines);

}  // namespace stepcast
