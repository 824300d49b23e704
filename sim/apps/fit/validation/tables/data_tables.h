// Gives access to the CSV lookup tables in sim/apps/fit/validation/data/, which are compiled into
// the program. They map the names in published measurements to stepcast's names and settings. The
// README in that folder describes each table.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/base/csv/csv.h"

namespace stepcast {

/// Returns the rows of `name`.csv.
const std::vector<CsvCells>& data_rows(std::string_view name);

/// Returns the first row of `name`.csv whose cell "published" matches `text`, or null. A * in the
/// cell matches any characters.
const CsvCells* find_data_row(std::string_view name, const std::string& text);

}  // namespace stepcast
