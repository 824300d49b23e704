// The units of time that stepcast reads: in scenarios, flags, quotes and logs.
#pragma once

#include <span>
#include <string_view>

#include "sim/base/plain_text.h"

namespace stepcast {

struct TimeWord {
  std::string_view symbol, name;
  std::string_view spellings;  ///< those besides the symbol and the name, separated by spaces
  std::string_view adverbs;
  /// The unit lasts `times` / `over` seconds. Both are exact, unlike their quotient.
  double times, over = 1;

  constexpr double seconds() const { return times / over; }
};

/// Lists the units from the shortest to the longest. A month is a twelfth of 365 days. "m" is
/// missing, since only the caller knows whether it means a minute or a month.
inline constexpr TimeWord kTimeWords[] = {
    {"ns", "nanosecond", "nanoseconds", "", 1, 1e9},
    {"us", "microsecond", "microseconds usec", "", 1, 1e6},
    {"ms", "millisecond", "milliseconds msec msecs millis", "", 1, 1e3},
    {"s", "second", "seconds sec secs", "", 1},
    {"min", "minute", "minutes mins", "", 60},
    {"h", "hour", "hours hr hrs", "hourly", 3600},
    {"d", "day", "days", "daily", 86400},
    {"w", "week", "weeks wk wks", "weekly", 7 * 86400},
    {"mo", "month", "months mos mth mths", "monthly", 365 * 86400, 12},
    {"quarter", "quarter", "quarters", "quarterly", 365 * 86400, 4},
    {"y", "year", "years yr yrs annum", "yearly annual annually", 365 * 86400}};

/// Returns the units from the symbol `first` to the symbol `last`.
constexpr std::span<const TimeWord> time_words(std::string_view first, std::string_view last) {
  std::span<const TimeWord> words = kTimeWords;
  while (words.front().symbol != first) words = words.subspan(1);
  while (words.back().symbol != last) words = words.first(words.size() - 1);
  return words;
}

/// Returns the one of `units` that the lowercase `word` names, or null. `m` is the symbol for which
/// the word "m" stands.
inline const TimeWord* find_time_word(std::string_view word, std::span<const TimeWord> units,
                                      std::string_view m = "") {
  if (word == "m") word = m;
  for (const TimeWord& unit : units)
    if (word == unit.symbol || word == unit.name || is_listed(word, unit.spellings)) return &unit;
  return nullptr;
}

}  // namespace stepcast
