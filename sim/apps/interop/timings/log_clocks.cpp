#include "sim/apps/interop/timings/log_clocks.h"

#include <algorithm>
#include <chrono>
#include <cmath>

#include "sim/apps/interop/timings/line_cursor.h"
#include "sim/base/plain_text.h"
#include "sim/base/text/time_units.h"

namespace stepcast {
namespace {

/// Adds the decimals that follow the separator at the start of `text`.
void take_decimals(std::string_view& text, LogField& field) {
  double divisor = 1;
  text.remove_prefix(1);
  for (std::size_t count = digits_at(text); count > 0; --count) divisor *= 10;
  field.value = (field.value * divisor + take_digits(text)) / divisor;
  field.resolution = 1 / divisor;
}

std::optional<LogField> take_colon_time(std::string_view& text) {
  const std::size_t first = digits_at(text);
  if (first == 0 || char_at(text, first) != ':' || digits_at(text, first + 1) != 2) return {};
  LogField field{.value = take_digits(text), .resolution = 1};
  for (int part = 0; part < 2 && digits_at(text, 1) == 2 && take_prefix(text, ":"); ++part)
    field.value = 60 * field.value + take_digits(text);
  if ((text.starts_with('.') && digits_at(text, 1) > 0) ||
      ((text.starts_with(',') || text.starts_with(':')) && digits_at(text, 1) >= 3))
    take_decimals(text, field);
  return field;
}

/// Takes a time zone such as "+01:00" or " -0800", and returns its seconds ahead of UTC. For the
/// name of a summer time, it returns the hour ahead of the zone's standard time.
double take_zone(std::string_view& text) {
  std::string_view rest = text;
  take_prefix(rest, " ");
  if ((char_at(rest, 2) == 'T' || char_at(rest, 3) == 'T') &&
      is_listed(rest.substr(0, rest.find_first_of(" ]:,")),
                "CEST EEST WEST BST EDT CDT MDT PDT AEDT NZDT"))
    return 3600;
  const double sign = take_prefix(rest, "+") ? 1 : take_prefix(rest, "-") ? -1 : 0;
  const bool has_colon = digits_at(rest) == 2 && char_at(rest, 2) == ':' && digits_at(rest, 3) == 2;
  if (sign == 0 || (!has_colon && digits_at(rest) != 4)) return 0;
  auto zone = static_cast<int>(take_digits(rest));
  if (has_colon && take_prefix(rest, ":")) zone = 100 * zone + static_cast<int>(take_digits(rest));
  const int hours = zone / 100, minutes = zone % 100;
  if (hours > 14 || minutes % 15 != 0 || (!rest.starts_with(' ') && digits_at(rest, 1) > 0))
    return 0;
  text = rest;
  return sign * (3600 * hours + 60 * minutes);
}

/// Parses a time of day with its zone. Returns the seconds since 1970 if `date` is valid, and else
/// those since midnight.
std::optional<LogField> take_time_of_day(std::string_view& text, std::chrono::year_month_day date) {
  constexpr double kHalfDay = 43200;
  const bool has_seconds =
      char_at(text, digits_at(text) + 3) == ':' && digits_at(text, digits_at(text) + 4) == 2;
  std::optional<LogField> time = take_colon_time(text);
  if (!time) return {};
  if (!has_seconds) time = {.value = 60 * time->value, .resolution = 60};
  if (!is_ascii_letter(char_at(text, 3)))
    if (const bool is_pm = take_prefix(text, " PM"); is_pm || take_prefix(text, " AM"))
      time->value = std::fmod(time->value, kHalfDay) + (is_pm ? kHalfDay : 0);
  time->utc_offset = take_zone(text);
  time->value -= time->utc_offset;
  if (date.ok())
    time->value +=
        2 * kHalfDay * static_cast<double>(std::chrono::sys_days(date).time_since_epoch().count());
  return time;
}

UncertainDate uncertain_date(int first, int second, int third) {
  return {static_cast<std::uint8_t>(first % 100), static_cast<std::uint8_t>(second % 100),
          static_cast<std::uint8_t>(third % 100)};
}

/// Returns the number of the month that `word` names or abbreviates, or 0.
int month_named(std::string_view word) {
  static constexpr std::string_view kMonths[] = {"January",   "February", "March",    "April",
                                                 "May",       "June",     "July",     "August",
                                                 "September", "October",  "November", "December"};
  for (int i = 0; i < 12 && word.size() >= 3 && word[0] <= 'Z'; ++i)
    if (kMonths[i].starts_with(word)) return i + 1;
  return 0;
}

/// Parses a date such as "04/Mar/2026:14:10:00" or "Mar 4 14:10". `text` starts at the day, and
/// follows `label`.
std::optional<LogField> take_date_with_month_name(std::string_view label, std::string_view& text) {
  static constexpr CharacterSet kGap(" ,-/:");
  if (digits_at(text) > 2 || !kGap.has(char_at(text, digits_at(text)))) return {};
  std::string_view rest = text;
  const auto take_part = [&] {
    const auto part = static_cast<int>(take_digits(rest));
    while (kGap.has(char_at(rest, 0))) rest.remove_prefix(1);
    return part;
  };
  const int day = take_part();
  std::size_t letters = 0;
  while (is_ascii_letter(char_at(rest, letters))) ++letters;
  const int month =
      month_named(letters > 0 ? rest.substr(0, letters) : label.substr(label.rfind(' ') + 1));
  if (month == 0) return {};
  rest.remove_prefix(letters);
  while (kGap.has(char_at(rest, 0))) rest.remove_prefix(1);
  const auto date = digits_at(rest) == 4 ? std::chrono::year(take_part()) / month / day
                                         : std::chrono::year_month_day{};
  std::optional<LogField> time = take_time_of_day(rest, date);
  if (!time) return {};
  if (!date.ok()) time->date = uncertain_date(month, day, 0);
  text = rest;
  return time;
}

/// Parses a date with a time. Only a date that starts with its year has a certain order of day and
/// month, and gives the seconds since 1970. Any other gives the seconds since midnight.
std::optional<LogField> take_date(std::string_view& text) {
  const std::size_t first = digits_at(text);
  const char separator = char_at(text, first);
  if (first > 4 || (separator != '-' && separator != '/' && separator != '.')) return {};
  std::string_view rest = text;
  std::array<int, 3> parts{};
  std::size_t count = 0;
  do {
    if (digits_at(rest) == 0 || digits_at(rest) > 4) return {};
    parts[count++] = static_cast<int>(take_digits(rest));
  } while (count < 3 && take_prefix(rest, {&separator, 1}));
  if (count == 2 &&
      (separator == '.' || first != 2 || text.size() - rest.size() != 5 || parts[1] > 31))
    return {};
  const std::size_t gap = rest.substr(0, 4).find_first_not_of(" T,_-:|][");
  if (gap == std::string_view::npos || (count == 2 && digits_at(rest, gap) != 2)) return {};
  rest.remove_prefix(gap);
  std::optional<LogField> time =
      take_time_of_day(rest, first == 4 ? std::chrono::year(parts[0]) / parts[1] / parts[2]
                                        : std::chrono::year_month_day{});
  if (!time || (count == 2 && time->resolution > 1)) return {};
  if (first < 4) time->date = uncertain_date(parts[0], parts[1], parts[2]);
  text = rest;
  return time;
}

/// Parses a date whose time has no colons, as in the name of a file.
std::optional<LogField> take_date_without_colons(std::string_view& text) {
  static constexpr std::string_view kLayouts[] = {"00000000-000000", "0000-00-00-00-00-00"};
  static constexpr CharacterSet kSeparators("-_. T");
  const auto fits = [](char wanted, char c) {
    return wanted == '0' ? is_ascii_digit(c) : kSeparators.has(c);
  };
  for (const std::string_view layout : kLayouts) {
    if (!std::ranges::equal(layout, text.substr(0, layout.size()), fits) || !text.starts_with("20"))
      continue;
    std::string usual = "####-##-## ##:##:##";
    for (const char c : text.substr(0, layout.size()))
      if (is_ascii_digit(c)) usual[usual.find('#')] = c;
    text.remove_prefix(layout.size());
    std::string_view date = usual;
    return take_date(date);
  }
  return {};
}

/// Takes the unit of one part of a duration such as "1h 2m" or "1 min 40 s". Returns null if there
/// is none.
const TimeWord* take_unit_of_part(std::string_view& text) {
  static constexpr auto kParts = time_words("ms", "d");
  take_prefix(text, " ");
  const std::string_view word(text.begin(), std::ranges::find_if_not(text, is_ascii_letter));
  text.remove_prefix(word.size());
  return word.empty() ? nullptr : find_time_word(word, kParts, "min");
}

}  // namespace

std::optional<LogField> take_dated_time(std::string_view label, std::string_view& text) {
  std::optional<LogField> date = take_date(text);
  if (!date) date = take_date_with_month_name(label, text);
  // After other words, a date without colons is usually part of the run's name.
  if (!date && (label.empty() || label == "time" || label == "timestamp"))
    date = take_date_without_colons(text);
  return date;
}

int days_between(const UncertainDate& from, const UncertainDate& to) {
  if (from == to) return 0;
  // The positions of the year, the month and the day.
  static constexpr std::array<std::size_t, 3> kOrders[] = {{2, 0, 1}, {2, 1, 0}, {0, 1, 2}};
  std::optional<int> closest;
  for (const std::array<std::size_t, 3>& order : kOrders) {
    const auto read = [&](const UncertainDate& date, int more_years) {
      return std::chrono::year(2000 + date[order[0]] + more_years) / date[order[1]] /
             date[order[2]];
    };
    const auto consider = [&](int years_of_from, int years_of_to) {
      const auto first = read(from, years_of_from), last = read(to, years_of_to);
      if (!first.ok() || !last.ok()) return;
      const auto days =
          static_cast<int>((std::chrono::sys_days(last) - std::chrono::sys_days(first)).count());
      if (!closest || std::abs(days) < std::abs(*closest)) closest = days;
    };
    consider(0, 0);
    // Dates without a year may be in a leap year or not, or on both sides of a New Year.
    if (from[order[0]] != 0 || to[order[0]] != 0) continue;
    consider(1, 1);
    consider(1, 2);
    consider(2, 1);
  }
  return closest.value_or(0);
}

double take_leading_days(std::string_view& text) {
  const std::size_t end = digits_at(text);
  for (const std::size_t colon : {end, end + 3, end + 6})
    if (char_at(text, colon) != ':' || digits_at(text, colon + 1) != 2) return 0;
  const double days = take_digits(text);
  text.remove_prefix(1);
  return 86400 * days;
}

std::optional<LogField> take_duration(std::string_view& text) {
  // Most numbers are followed by neither a colon nor a unit of time.
  static constexpr CharacterSet kAfterFirstPart(":dhms");
  std::string_view after = text.substr(digits_at(text));
  if (!take_prefix(after, " ") && take_prefix(after, ".0")) take_digits(after);
  if (!kAfterFirstPart.has(char_at(after, 0))) return {};
  LogField sum;
  int parts = 0;
  double previous_unit = INFINITY;
  bool is_compact = true;
  std::string_view end = text;
  for (std::string_view rest = text; digits_at(rest) > 0; ++parts) {
    if (auto time = previous_unit > 60 ? take_colon_time(rest) : std::nullopt) {
      time->value += sum.value;
      text = rest;
      return time;
    }
    const ParsedNumber count = take_point_number(rest);
    const std::string_view spelling = rest;
    const TimeWord* const word = take_unit_of_part(rest);
    if (word == nullptr) break;
    const double unit = word->seconds();
    if (unit >= previous_unit || (unit < 1 && (previous_unit > 1 || sum.resolution < 1))) break;
    // "1m 30s/step" is one time, but "5 min 2 s/step" and Keras's "95s 900ms/step" are two.
    is_compact &= unit >= 1 && spelling.size() - rest.size() <= word->symbol.size();
    if (!is_compact &&
        (rest.starts_with('/') || (rest.starts_with(" per ") && digits_at(rest, 5) == 0)))
      break;
    sum = {.value = sum.value + count.value * unit, .resolution = count.resolution * unit};
    previous_unit = unit;
    end = rest;
    // A comma joins only units that are spelled out, as in Python's "3 days, 0:01:02".
    if (spelling.substr(1).starts_with(word->name)) take_prefix(rest, ",");
    if (!take_prefix(rest, ":")) skip_blanks(rest);
  }
  if (parts < 2) return {};
  text = end;
  return sum;
}

}  // namespace stepcast
