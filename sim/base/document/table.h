// A table of a report, and its form in a terminal.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace stepcast {

/// The priority of a block or row of an answer. If the answer does not fit on one screen, parts
/// with kLow are omitted first, and those with kEssential never.
enum class Need : std::uint8_t { kEssential, kHigh, kMedium, kLow };

struct Table {
  struct Column {
    /// A title alone makes a column of numbers, which is aligned to the right.
    Column(const char* name) : title(name) {}             // NOLINT(google-explicit-constructor)
    Column(std::string name) : title(std::move(name)) {}  // NOLINT(google-explicit-constructor)

    std::string title;
    bool is_text = false;
    /// The minimum width, which lets the column line up with that of another table.
    std::size_t least_width = 0;
  };

  struct Row {
    /// If there are fewer cells than columns, the last cell spans the rest.
    std::vector<std::string> cells;
    std::vector<std::string> notes = {};  ///< lines below the row; a further column on a page
    double bar = 0;  ///< the length of a bar after the row in a terminal, from 0 to 1
    /// The color of this row's marker in the chart of an HTML page.
    std::optional<std::size_t> colour = {};
    Need need = Need::kEssential;
    bool is_chosen = false;  ///< The row is recommended. A terminal marks it with "> ".
  };

  std::vector<Column> columns;
  std::vector<Row> rows = {};
  /// The heading of the column that holds the rows' notes on an HTML page.
  std::string notes_title = {};
  std::size_t indent = 2;
  /// Whether a terminal shows the header row. An HTML page always shows it.
  bool has_header = true;
  bool wraps = false;  ///< A terminal breaks the last cell of a row that is too wide.

  Row& add(std::vector<std::string> cells) { return rows.emplace_back(Row{std::move(cells)}); }
  /// Adds a row to a table of choices. Its number precedes `cells`.
  Row& add_choice(std::size_t number, bool is_chosen, std::vector<std::string> cells);
};

/// Returns a column that is aligned to the left.
Table::Column text_column(std::string title, std::size_t least_width = 0);
Table::Column number_column(std::string title, std::size_t least_width);

/// Formats the table for a terminal, padding every column to its widest cell.
std::string to_text(Table table);

}  // namespace stepcast
