// Parses the dates, times of day and durations of a log.
#pragma once

#include "sim/apps/interop/timings/log_fields.h"

namespace stepcast {

/// Parses a date with a time at the start of `text`, which follows `label`, and advances `text`
/// past it. The result is in seconds since 1970, or since midnight if the date is uncertain.
std::optional<LogField> take_dated_time(std::string_view label, std::string_view& text);

/// Returns the days from one date to the other, or 0 if they cannot be read in the same order. Of
/// the orders of day, month and year, it takes the one in which the dates are closest.
int days_between(const UncertainDate& from, const UncertainDate& to);

/// Parses a duration such as "02:03", "1 day, 2:03:04.5" or "1m 30s" at the start of `text`, and
/// advances `text` past it. The result is in seconds, and has no meaning.
std::optional<LogField> take_duration(std::string_view& text);

/// Takes the days of a duration such as "01:02:03:04" and returns them in seconds, or else 0.
double take_leading_days(std::string_view& text);

}  // namespace stepcast
