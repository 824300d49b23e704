// Keeps a page readable on a narrow screen, without a script.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "sim/html/pages/page.h"

namespace stepcast {

/// Returns whether the cell in `column` is long enough to wrap. Remarks in the last column wrap
/// first.
bool is_long_cell(const TableRow& cells, std::size_t column);

/// Returns `text` with a no-break space between each number and its unit. A quantity at the end of
/// a quoted string stays as it is, since the reader may copy it into a scenario.
std::string with_units_attached(const std::string& text);

/// Returns the CSS class for the estimated width of a table, or "" if the table fits any screen.
std::string stacking_class(const TableRow& header, const std::vector<TableRow>& rows);

/// Returns the CSS rules for a class of stacking_class(). If the table is too wide for its
/// container, they show each row as a card, whose first line has the cells without the attribute
/// data-label.
std::string stacking_style(const std::string& name);

}  // namespace stepcast
