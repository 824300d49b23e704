#include "sim/apps/html/pages/time_axis.h"

#include "sim/apps/html/drawing/chart.h"
#include "sim/apps/html/pages/page.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

/// The right margin in pixels, which leaves space for half of the last tick label.
constexpr int kLastLabel = 36;

}  // namespace

TimeUnit time_unit_for(double seconds) {
  if (seconds >= 2 * 86400) return {"days", 86400};
  if (seconds >= 2 * 3600) return {"h", 3600};
  if (seconds >= 600) return {"min", 60};
  if (seconds >= 1) return {"s", 1};
  return seconds >= 1e-3 ? TimeUnit{"ms", 1e-3} : TimeUnit{"us", 1e-6};
}

TimeAxis::TimeAxis(double low, double high, int left, const std::optional<ShownUnit>& unit)
    : left_(left),
      unit_(unit.value_or(ShownUnit{time_unit_for(high).seconds, time_unit_for(high).name})),
      ticks_(round_ticks(low / unit_.size, high / unit_.size, 5)) {}

double TimeAxis::x_of(double seconds) const {
  return left_ + (seconds / unit_.size - ticks_.front()) / (ticks_.back() - ticks_.front()) *
                     (kDrawingWidth - left_ - kLastLabel);
}

std::string TimeAxis::labels(int y, const std::string& title) const {
  std::string text;
  for (const double tick : ticks_)
    text += centered_label(x_of(tick * unit_.size), y + 18, number_text(tick, 9));
  return text + centered_label((left_ + kDrawingWidth - kLastLabel) / 2.0, y + 38,
                               unit_.name.empty() ? title : title + " (" + unit_.name + ")");
}

}  // namespace stepcast
