#include "sim/base/text/human_text.h"

#include <cmath>
#include <cstdint>
#include <string_view>

#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

/// Formats `value` with three significant digits and no trailing zeros. From 1,000 on, it uses
/// thousands separators instead of an exponent.
std::string short_number(double value) {
  return std::abs(value) < 999.5 ? number_text(value, 3) : with_thousands(value);
}

/// Formats a duration of `count` units named `small`, where 60 of them make one unit named `large`.
/// For example, 100 minutes become "1 h 40 min", and 120 become "2 h".
std::string in_sixties(std::int64_t count, const std::string& large, const std::string& small) {
  const std::string text = std::to_string(count / 60) + " " + large;
  return count % 60 == 0 ? text : text + " " + std::to_string(count % 60) + " " + small;
}

}  // namespace

std::string duration_text(Seconds time) {
  const double seconds = time.value();
  if (seconds < 59.95) return to_text(time);
  if (seconds < 3599.5) return in_sixties(std::llround(seconds), "min", "s");
  if (seconds < 2 * 86400 - 30) return in_sixties(std::llround(seconds / 60), "h", "min");
  return short_number(seconds / 86400) + " days";
}

std::string count_text(double count) {
  std::string_view suffix;
  for (const std::string_view next : {" k", " M", " B", " T"}) {
    if (std::abs(count) < 999.5) break;
    count /= 1000;
    suffix = next;
  }
  return short_number(count) + std::string(suffix);
}

std::string money_text(Dollars money) {
  return money < Dollars(0.001) ? to_text(money) : count_text(money.value()) + " USD";
}

}  // namespace stepcast
