// A table that is too long to show whole: its rows lie in the page as numbers of words, and a
// script shows those that have the words which the reader types.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/html/pages/page.h"

namespace stepcast {

/// So many rows are shown at once, and without scripts.
inline constexpr std::size_t kShownRows = 50;

/// Returns the field and the hidden rows, to stand right before the table. Words of a cell are
/// parted by ", ".
std::string table_filter(const std::string& label, const std::vector<TableRow>& rows);
std::string_view table_filter_script();

}  // namespace stepcast
