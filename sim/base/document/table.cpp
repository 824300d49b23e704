#include "sim/base/document/table.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "sim/base/text/text_wrap.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

/// Counts the characters of UTF-8 text.
std::size_t width_of(const std::string& cell) {
  return static_cast<std::size_t>(
      std::ranges::count_if(cell, [](char byte) { return !continues_character(byte); }));
}

bool spans(const Table& table, const Table::Row& row, std::size_t column) {
  return column + 1 == row.cells.size() && row.cells.size() < table.columns.size();
}

bool has_bare_numbers(const Table& table, const Table::Row& row) {
  for (std::size_t i = 0; i < row.cells.size(); ++i)
    if (!table.columns[i].is_text && row.cells[i].find(' ') != std::string::npos) return false;
  return true;
}

/// Appends `cell`, the last cell of a row, to `line` with word wrapping. The cell starts on a new
/// line if too few columns remain.
std::string with_wrapped(std::string line, const std::string& cell, std::size_t indent) {
  constexpr std::size_t kLeastWidth = 20;
  std::size_t column = width_of(line);
  if (column + std::min(kLeastWidth, width_of(cell)) > kTextWidth) {
    column = indent + 6;
    line = line.substr(0, line.find_last_not_of(' ') + 1) + "\n" + std::string(column, ' ');
  }
  line += wrap_text(cell, column);
  line.pop_back();
  return line;
}

std::string row_text(const Table& table, const Table::Row& row,
                     const std::vector<std::size_t>& widths, bool is_tight) {
  constexpr double kLongestBar = 30;
  std::string line(table.indent, ' ');
  for (std::size_t i = 0; i < row.cells.size(); ++i) {
    const std::string& cell = row.cells[i];
    const std::string padding(spans(table, row, i) ? 0 : widths[i] - width_of(cell), ' ');
    const bool is_between_numbers =
        !table.columns[i].is_text && i + 1 < row.cells.size() && !table.columns[i + 1].is_text;
    if (table.wraps && i + 1 == row.cells.size() && !cell.empty() &&
        (table.columns[i].is_text || spans(table, row, i)))
      line = with_wrapped(std::move(line), cell, table.indent);
    else if (widths[i] + cell.size() > 0)
      line += (table.columns[i].is_text ? cell + padding : padding + cell) +
              (is_tight && is_between_numbers ? " " : "  ");
  }
  line.append(static_cast<std::size_t>(std::lround(kLongestBar * std::max(row.bar, 0.0))), '#');
  line.erase(line.find_last_not_of(' ') + 1);
  line += '\n';
  const std::size_t margin = table.indent + std::min<std::size_t>(widths.front(), 6) + 3;
  for (const std::string& note : row.notes)
    line += std::string(margin, ' ') + wrap_text(note, margin + 2);
  return line;
}

}  // namespace

Table::Column text_column(std::string title, std::size_t least_width) {
  Table::Column column = number_column(std::move(title), least_width);
  column.is_text = true;
  return column;
}

Table::Column number_column(std::string title, std::size_t least_width) {
  Table::Column column(std::move(title));
  column.least_width = least_width;
  return column;
}

Table::Row& Table::add_choice(std::size_t number, bool is_chosen, std::vector<std::string> cells) {
  cells.insert(cells.begin(), std::to_string(number));
  return rows.emplace_back(Row{.cells = std::move(cells), .is_chosen = is_chosen});
}

std::string to_text(Table table) {
  for (Table::Row& row : table.rows)
    if (row.is_chosen) row.cells.front().insert(0, "> ");
  Table::Row header;
  std::vector<std::size_t> widths;
  for (const Table::Column& column : table.columns) {
    header.cells.push_back(column.title);
    widths.push_back(std::max(column.least_width, table.has_header ? width_of(column.title) : 0));
  }
  for (const Table::Row& row : table.rows)
    for (std::size_t i = 0; i < row.cells.size(); ++i)
      if (!spans(table, row, i)) widths.at(i) = std::max(widths.at(i), width_of(row.cells[i]));
  // If the table is too wide for a terminal, separate its numeric columns by one space instead of
  // two, provided that none of their cells contains a space.
  constexpr std::size_t kTerminalWidth = 80;
  const std::size_t width =
      std::accumulate(widths.begin(), widths.end(), table.indent + 2 * widths.size()) - 2;
  const bool is_tight = !table.wraps && width > kTerminalWidth && has_bare_numbers(table, header) &&
                        std::ranges::all_of(table.rows, [&](const Table::Row& row) {
                          return has_bare_numbers(table, row);
                        });
  std::string text = table.has_header ? row_text(table, header, widths, is_tight) : "";
  for (const Table::Row& row : table.rows) text += row_text(table, row, widths, is_tight);
  return text;
}

}  // namespace stepcast
