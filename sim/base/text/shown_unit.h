// Formats several values in a common unit, for a range or for a column of a table.
#pragma once

#include <string>

#include "sim/base/quantity.h"

namespace stepcast {

/// A display unit, such as ms or GiB, chosen for the magnitude of one value. The methods take
/// values in the base unit (seconds or bytes), and print three digits by default.
struct ShownUnit {
  double size;
  std::string name;

  /// Formats `value` in this unit, without the unit's name: "38.0".
  std::string number(double value, int digits = 3) const;
  /// Formats `value` in this unit, with the unit's name: "38.0 s".
  std::string text(double value, int digits = 3) const;
  /// Formats a range, with the unit's name once: "32.1 to 48.1 s".
  std::string range(double low, double high) const;
  /// Formats the 80 % range of a prediction: "(likely 32.1 to 48.1 s)".
  std::string likely(double p10, double p90) const;
};

/// Returns a suitable display unit for a step time, from microseconds to hours.
ShownUnit unit_of_step(Seconds time);
/// Returns a suitable display unit for a run's duration, from seconds to days.
ShownUnit unit_of_run(Seconds time);
/// Returns a suitable display unit for a memory size: MiB or GiB.
ShownUnit unit_of_size(Bytes size);

/// Returns `value` rounded to the digits that are printed, so that a percentage computed from such
/// values agrees with the printed numbers.
double as_shown(double value, int digits = 3);

/// Formats a range of step times, such as "268 s to 702 s". Both ends use the unit that suits
/// `low`.
std::string step_range_text(Seconds low, Seconds high);

}  // namespace stepcast
