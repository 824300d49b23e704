// A search field for HTML tables that are too long to show in full. A script shows only the rows
// that contain the typed words. The page stores a list of distinct words, and each row as indices
// into that list.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/html/pages/page.h"

namespace stepcast {

/// Number of rows that a long HTML table shows at once, even if JavaScript is disabled.
inline constexpr std::size_t kShownRows = 50;

/// Returns the HTML of the search field and the hidden, encoded rows. It must be placed directly
/// before the table. Each cell is split at ", " into the words that the filter matches, such as "tp
/// 4".
std::string table_filter(const std::string& label, const std::vector<TableRow>& rows);
std::string_view table_filter_script();

}  // namespace stepcast
