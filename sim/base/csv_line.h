// Tables for spreadsheets (RFC 4180).
#pragma once

#include <string>
#include <vector>

namespace stepcast {

/// Returns the cells as a line, in quotes where they need them.
inline std::string csv_line(const std::vector<std::string>& cells) {
  std::string line;
  for (const std::string& cell : cells) {
    if (&cell != &cells.front()) line += ',';
    const bool needs_quotes = cell.find_first_of(",\"\r\n") != std::string::npos;
    if (needs_quotes) line += '"';
    for (const char c : cell) line.append(c == '"' ? 2 : 1, c);
    if (needs_quotes) line += '"';
  }
  return line + '\n';
}

}  // namespace stepcast
