// Parses numbers as spreadsheets write them: "1.5", "1,5", "1,024", "1.024,5", "1 024". The decimal
// mark is a property of the table and is inferred from its cells.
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

/// Why a cell could not be parsed: it is not a number, or its value depends on an unknown decimal
/// mark, as in "1,024".
enum class BadNumber : std::uint8_t { kNone, kNoNumber, kAmbiguous };

struct ParsedNumber {
  double value = 0;  ///< finite when `bad` is kNone
  BadNumber bad = BadNumber::kNone;
};

/// Parses a CSV cell as a number with the decimal mark `mark`. `cell` must be non-empty and have no
/// surrounding whitespace.
ParsedNumber parse_table_number(std::string_view cell, DecimalMark mark);

}  // namespace stepcast
