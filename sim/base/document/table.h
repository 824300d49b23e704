// A table of a report, and its form in a terminal.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace stepcast {

/// How much an answer needs one of its parts. A screen that is too short loses the last kind first.
enum class Need : std::uint8_t { kEssential, kHigh, kMedium, kLow };

struct Table {
  struct Column {
    /// A title alone makes a column of numbers, which is aligned to the right.
    Column(const char* name) : title(name) {}             // NOLINT(google-explicit-constructor)
    Column(std::string name) : title(std::move(name)) {}  // NOLINT(google-explicit-constructor)

    std::string title;
    bool is_text = false;
    std::size_t least_width = 0;  ///< aligns it with the same column of another table
  };

  struct Row {
    /// If there are fewer cells than columns, the last cell spans the rest.
    std::vector<std::string> cells;
    std::vector<std::string> notes = {};  ///< lines below the row; a further column on a page
    double bar = 0;  ///< the length of a bar after the row in a terminal, from 0 to 1
    std::optional<std::size_t> colour = {};  ///< of the row's mark in a page's chart
    Need need = Need::kEssential;
    bool is_chosen = false;  ///< The row is recommended. A terminal marks it with "> ".
  };

  std::vector<Column> columns;
  std::vector<Row> rows = {};
  std::string notes_title = {};  ///< of the column for the rows' notes on a page
  std::size_t indent = 2;
  bool has_header = true;  ///< A page always shows it.
  bool wraps = false;      ///< A terminal breaks the last cell of a row that is too wide.

  Row& add(std::vector<std::string> cells) { return rows.emplace_back(Row{std::move(cells)}); }
  /// Adds a row to a table of choices. Its number precedes `cells`.
  Row& add_choice(std::size_t number, bool is_chosen, std::vector<std::string> cells);
};

/// Returns a column that is aligned to the left.
Table::Column text_column(std::string title, std::size_t least_width = 0);
Table::Column number_column(std::string title, std::size_t least_width);

/// Pads every column to its widest cell.
std::string to_text(Table table);

}  // namespace stepcast
