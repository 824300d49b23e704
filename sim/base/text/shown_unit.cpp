#include "sim/base/text/shown_unit.h"

#include <cmath>

#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/words.h"

namespace stepcast {

std::string ShownUnit::number(double value, int digits) const {
  const double shown = as_shown(value / size, digits);
  int decimals = digits - 1;
  for (double rest = std::abs(shown); rest >= 10 && decimals > 0; rest /= 10) --decimals;
  for (double rest = std::abs(shown); rest > 0 && rest < 1; rest *= 10) ++decimals;
  return decimals == 0 ? with_thousands(shown) : printed("%.*f", decimals, shown);
}

std::string ShownUnit::text(double value, int digits) const {
  return number(value, digits) + " " + name;
}

std::string ShownUnit::range(double low, double high) const {
  return number(low) + " to " + text(high);
}

std::string ShownUnit::likely(double p10, double p90) const {
  return "(likely " + range(p10, p90) + ")";
}

ShownUnit unit_of_step(Seconds time) {
  const double seconds = as_shown(time.value());
  if (seconds >= 7200) return {3600, "h"};
  if (seconds >= 600) return {60, "min"};
  if (seconds >= 1) return {1, "s"};
  return seconds >= 1e-3 ? ShownUnit{1e-3, "ms"} : ShownUnit{1e-6, "us"};
}

ShownUnit unit_of_run(Seconds time) {
  const double seconds = time.value();
  if (seconds >= 2 * 86400) return {86400, "days"};
  if (seconds >= 3600) return {3600, "h"};
  return seconds >= 60 ? ShownUnit{60, "min"} : ShownUnit{1, "s"};
}

ShownUnit unit_of_size(Bytes size) {
  return size.value() >= (std::int64_t{1} << 29) ? ShownUnit{0x1p30, "GiB"}
                                                 : ShownUnit{0x1p20, "MiB"};
}

double as_shown(double value, int digits) {
  return std::isfinite(value) ? number_of<double>(number_text(value, digits)).value_or(value)
                              : value;
}

std::string step_range_text(Seconds low, Seconds high) {
  const ShownUnit unit = unit_of_step(low);
  return unit.text(low.value()) + " to " + unit.text(high.value());
}

}  // namespace stepcast
