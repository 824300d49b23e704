// Parses the numbers of tables, quotes and logs: "1.5", "1,5", "1,024", "1.024,5", "1 024". The
// decimal mark is a property of a column or a table, and is inferred from its cells.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace stepcast {

enum class DecimalMark : std::uint8_t {
  kPoint,
  kComma,
  kUnknown,  ///< no cell determines the mark: "1,024" may use either
  kBoth,     ///< some cells use a point, others a comma
};

/// Returns the decimal mark (point or comma) that a CSV cell implies, or kUnknown if the cell
/// parses with either mark.
DecimalMark decimal_mark_of(std::string_view cell);

/// Counts the numbers of a column that show each decimal mark.
struct MarkCounts {
  std::int64_t points = 0, commas = 0;

  void add(DecimalMark mark) {
    points += mark == DecimalMark::kPoint ? 1 : 0;
    commas += mark == DecimalMark::kComma ? 1 : 0;
  }
  /// Returns the mark of the column, or `otherwise` if no number shows one.
  DecimalMark mark(DecimalMark otherwise) const {
    if (commas > 0) return points > 0 ? DecimalMark::kBoth : DecimalMark::kComma;
    return points > 0 ? DecimalMark::kPoint : otherwise;
  }
};

/// Returns the unsigned number with which `text` begins, with all its separators and its exponent,
/// or "". A space or an underscore may also separate two numbers, so it counts only if
/// `joins_words`.
std::string_view leading_number(std::string_view text, bool joins_words = false);

/// Why a cell could not be parsed: it is not a number, or its value depends on an unknown decimal
/// mark, as in "1,024".
enum class BadNumber : std::uint8_t { kNone, kNoNumber, kAmbiguous };

struct ParsedNumber {
  double value = 0;  ///< finite when `bad` is kNone
  BadNumber bad = BadNumber::kNone;
  double resolution = 1;  ///< the value of the last digit
};

/// Parses a CSV cell as a number with the decimal mark `mark`. `cell` must be non-empty and have no
/// surrounding whitespace.
ParsedNumber parse_table_number(std::string_view cell, DecimalMark mark);

}  // namespace stepcast
