// Numbers of spreadsheets: "1.5", "1,5", "1,024", "1.024,5", "1 024". Which mark is the decimal one
// is a property of the table, found from its cells.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace stepcast {

enum class DecimalMark : std::uint8_t {
  kPoint,
  kComma,
  kUnknown,  ///< no cell says: "1,024" may be either
  kBoth,     ///< some cells say the one, some the other
};

/// What a single cell shows: kUnknown for everything that reads with either mark.
DecimalMark decimal_mark_of(std::string_view cell);

/// Not a number, or more than one.
enum class BadNumber : std::uint8_t { kNone, kNoNumber, kAmbiguous };

struct ParsedNumber {
  double value = 0;  ///< finite when `bad` is kNone
  BadNumber bad = BadNumber::kNone;
};

/// `cell` without blanks around it, not empty.
ParsedNumber parse_table_number(std::string_view cell, DecimalMark mark);

}  // namespace stepcast
