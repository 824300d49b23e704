// Writes lines of CSV files (RFC 4180) that are safe to open in a spreadsheet.
#pragma once

#include <cmath>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/words.h"

namespace stepcast {

/// Returns `cell`, with an apostrophe in front if a spreadsheet would evaluate it as a formula.
/// Negative numbers stay numbers.
inline std::string without_formula(const std::string& cell) {
  const std::size_t first = cell.find_first_not_of(" \t\r\n");
  const bool is_formula = first != std::string::npos &&
                          std::string_view("=+-@").find(cell[first]) != std::string_view::npos &&
                          !std::isfinite(number_of<double>(cell).value_or(NAN));
  return is_formula ? "'" + cell : cell;
}

/// Returns `cells` as one CSV line with its newline. Cells are quoted where necessary, and escaped
/// so that a spreadsheet does not evaluate them as formulas.
inline std::string csv_line(const std::vector<std::string>& cells) {
  std::string line;
  for (const std::string& cell : cells) {
    if (&cell != &cells.front()) line += ',';
    const bool needs_quotes = cell.find_first_of(",\"\r\n") != std::string::npos;
    if (needs_quotes) line += '"';
    for (const char c : without_formula(cell)) line.append(c == '"' ? 2 : 1, c);
    if (needs_quotes) line += '"';
  }
  return line + '\n';
}

}  // namespace stepcast
