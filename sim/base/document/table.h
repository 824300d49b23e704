// A table in a report, and its rendering as terminal text.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace stepcast {

/// The priority of a block or table row in a document. If the document does not fit on one screen,
/// kLow content is omitted first. kEssential content is never omitted.
enum class Need : std::uint8_t { kEssential, kHigh, kMedium, kLow };

struct Table {
  struct Column {
    /// A title converts implicitly to a right-aligned numeric column.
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
    /// Notes on this row. A terminal prints them below the row, and an HTML page in an extra
    /// column.
    std::vector<std::string> notes = {};
    /// The relative length, from 0 to 1, of a bar of '#' characters that a terminal prints after
    /// the row.
    double bar = 0;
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
  bool wraps = false;  ///< whether the last cell wraps if a row is too wide for the terminal

  Row& add(std::vector<std::string> cells) { return rows.emplace_back(Row{std::move(cells)}); }
  /// Adds a row to a table of numbered alternatives, with `number` in the first column and `cells`
  /// after it. `is_chosen` marks the row as recommended.
  Row& add_choice(std::size_t number, bool is_chosen, std::vector<std::string> cells);
};

/// Returns a column that is aligned to the left.
Table::Column text_column(std::string title, std::size_t least_width = 0);
Table::Column number_column(std::string title, std::size_t least_width);

/// Formats the table for a terminal, padding every column to its widest cell.
std::string to_text(Table table);

}  // namespace stepcast
