// Formats durations, large counts and amounts of money in human-readable form.
#pragma once

#include <string>

#include "sim/base/quantity.h"

namespace stepcast {

/// Formats a duration for people: "42.5 s", "12 min 30 s", "1 h 40 min" or, from two days on, "66.9
/// days".
std::string duration_text(Seconds time);

/// Returns a count with at most three significant digits and a suffix for thousands, millions,
/// billions or trillions: "512", "4.1 k", "102 M", "2 T".
std::string count_text(double count);

std::string money_text(Dollars money);  ///< Formats an amount of money, as in "187 k USD".

}  // namespace stepcast
