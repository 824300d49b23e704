#include "sim/html/pages/time_axis.h"

#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/html/drawing/chart.h"
#include "sim/html/pages/page.h"

namespace stepcast {
namespace {

constexpr int kLastLabel = 30;  ///< half the width of a number

}  // namespace

TimeAxis::TimeAxis(double low, double high, int left)
    : left_(left), ticks_(round_ticks(low, high, 6)) {}

double TimeAxis::x_of(double seconds) const {
  return left_ + (seconds - ticks_.front()) / (ticks_.back() - ticks_.front()) *
                     (kDrawingWidth - left_ - kLastLabel);
}

std::string TimeAxis::labels(int y) const {
  std::string text;
  for (const double tick : ticks_)
    text += printed("<text x=\"%.1f\" y=\"%d\" text-anchor=\"middle\">", x_of(tick), y) +
            to_text(Seconds(tick)) + "</text>\n";
  return text;
}

}  // namespace stepcast
