// Parses the calendar dates (YYYY-MM-DD) in input files.
#pragma once

#include <charconv>
#include <chrono>
#include <optional>
#include <string_view>

namespace stepcast {

/// Parses "2026-06-01". Returns nothing if `text` is not a valid date of that form.
inline std::optional<std::chrono::year_month_day> parse_date(std::string_view text) {
  const auto number = [&](std::size_t at, std::size_t size) {
    int value = -1;
    const char* const begin = text.data() + at;
    const auto parsed = std::from_chars(begin, begin + size, value);
    return parsed.ec == std::errc() && parsed.ptr == begin + size ? value : -1;
  };
  if (text.size() != 10 || text[4] != '-' || text[7] != '-') return std::nullopt;
  const int year = number(0, 4), month = number(5, 2), day = number(8, 2);
  if (year < 0 || month < 0 || day < 0) return std::nullopt;
  const std::chrono::year_month_day date{std::chrono::year(year),
                                         std::chrono::month(static_cast<unsigned>(month)),
                                         std::chrono::day(static_cast<unsigned>(day))};
  return date.ok() ? std::optional(date) : std::nullopt;
}

}  // namespace stepcast
