#include "sim/apps/html/pages/plot.h"

#include <algorithm>
#include <cmath>

#include "sim/apps/html/drawing/chart.h"
#include "sim/apps/html/pages/page.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/xml_text.h"

namespace stepcast {
namespace {

/// The right margin in pixels, which leaves space for half of the last tick label.
constexpr int kLastLabel = 36;

constexpr int kPlotHeight = 290, kPlotLeft = 90, kPlotTop = 36, kPlotBottom = kAxisHeight;
constexpr double kMarkLetterWidth = 9, kMarkHeight = 13;

}  // namespace

ShownUnit time_unit_for(double seconds) {
  return seconds >= 2 * 86400 ? unit_of_run(Seconds(seconds)) : unit_of_step(Seconds(seconds));
}

TimeAxis::TimeAxis(double low, double high, int left, const std::optional<ShownUnit>& unit)
    : left_(left),
      unit_(unit.value_or(time_unit_for(high))),
      ticks_(round_ticks(low / unit_.size, high / unit_.size, 5)) {}

double TimeAxis::x_of(double seconds) const {
  return left_ + (seconds / unit_.size - ticks_.front()) / (ticks_.back() - ticks_.front()) *
                     (kDrawingWidth - left_ - kLastLabel);
}

std::string TimeAxis::labels(int y, const std::string& title) const {
  std::string text;
  for (const double tick : ticks_)
    text += svg_text(x_of(tick * unit_.size), y + 18, number_text(tick, 9), "middle");
  return text + svg_text((left_ + kDrawingWidth - kLastLabel) / 2.0, y + 38,
                         unit_.name.empty() ? title : title + " (" + unit_.name + ")", "middle");
}

Plot::Plot(Range seconds, Range figures, const std::function<std::string(double)>& label,
           const Titles& titles)
    : axis_(seconds.low, seconds.high, kPlotLeft, titles.x_unit),
      ticks_(round_ticks(figures.low, figures.high, 5)),
      shapes_(axis_.labels(kPlotHeight - kPlotBottom, titles.x)) {
  shapes_ += svg_text(0, 16, titles.y);
  for (const double tick : ticks_) {
    across("axis", tick);
    shapes_ += svg_text(kPlotLeft - 10, y_of(tick) + 4, label(tick), "end");
  }
}

double Plot::y_of(double figure) const {
  const double below_top = (ticks_.back() - figure) / (ticks_.back() - ticks_.front());
  return kPlotTop + below_top * (kPlotHeight - kPlotTop - kPlotBottom);
}

void Plot::across(const char* style, double figure) {
  shapes_ += svg_line(kPlotLeft, y_of(figure), kDrawingWidth, y_of(figure),
                      printed("class=\"%s\"", style));
}

void Plot::limit(double figure) { across("limit", figure); }

void Plot::dot(double seconds, double figure, std::size_t colour, const std::string& name,
               const std::string& mark) {
  const double x = axis_.x_of(seconds), y = y_of(figure);
  shapes_ += svg_dot(x, y, 5, colour, name);
  if (mark.empty()) return;
  const double width = kMarkLetterWidth * static_cast<double>(mark.size()) + 4;
  double left = x + 7;
  const auto is_covered = [&](const Mark& other) {
    return std::abs(other.y - y) < kMarkHeight && other.left < left + width && left < other.right;
  };
  for (auto other = marks_.begin();
       (other = std::ranges::find_if(marks_, is_covered)) != marks_.end();)
    left = other->right;
  marks_.push_back({left, left + width, y});
  mark_shapes_ += svg_text(left, y - 4, mark);
}

void Plot::band(Range figures, std::size_t colour) {
  shapes_ += printed(
      "<rect x=\"%d\" y=\"%.1f\" width=\"%d\" height=\"%.1f\" fill=\"var(--c%zu)\" "
      "fill-opacity=\".25\"/>\n",
      kPlotLeft, y_of(figures.high), kDrawingWidth - kPlotLeft,
      y_of(figures.low) - y_of(figures.high), colour);
}

void Plot::marker(double x, double figure, std::size_t colour, const std::string& name) {
  constexpr const char* kTriangle = "m0-10l5 9h-10z";
  constexpr const char* kCircle = "m-3 0a3 3 0 0 0 6 0a3 3 0 0 0-6 0";
  shapes_ += printed("<path d=\"M%.1f %.1f%s\" fill=\"var(--c%zu)\"><title>", axis_.x_of(x),
                     y_of(std::min(figure, top())), figure > top() ? kTriangle : kCircle, colour) +
             xml_escaped(name) + "</title></path>\n";
}

void Plot::event(double x, std::size_t colour, const std::string& label) {
  constexpr int kBottom = kPlotHeight - kPlotBottom;
  const double at = axis_.x_of(x);
  shapes_ += printed("<path d=\"M%.1f %dV%d\" stroke=\"var(--c%zu)\" stroke-width=\"1.5\"/>\n", at,
                     kPlotTop, kBottom, colour);
  if (label.empty()) return;
  const bool is_left = at > (kPlotLeft + kDrawingWidth) / 2.0;
  mark_shapes_ += svg_text(at + (is_left ? -6 : 6), kBottom - 7, label, is_left ? "end" : "start",
                           "stroke=\"var(--ground)\" stroke-width=\"3\" paint-order=\"stroke\"");
}

void Plot::curve(const std::vector<std::pair<double, double>>& points) {
  shapes_ += "<polyline fill=\"none\" stroke=\"var(--c0)\" stroke-width=\"2\" points=\"";
  for (const auto& [seconds, figure] : points)
    shapes_ += printed("%.1f,%.1f ", axis_.x_of(seconds), y_of(figure));
  shapes_ += "\"/>\n";
}

void Plot::add_to(Page& page, const std::string& title) const {
  page.drawing(kDrawingWidth, kPlotHeight, title, shapes_ + mark_shapes_);
}

Plot::Range range_around(const std::vector<double>& values) {
  const auto [low, high] = std::ranges::minmax(values);
  const double margin = std::max(0.08 * (high - low), 0.001 * high);
  return {std::max(low - margin, 0.0), high + margin};
}

std::string share_label(double share) { return printed("%.5g %%", 100 * share); }

std::string money_label(double dollars) {
  if (dollars >= 1e6) return number_text(dollars / 1e6, 6) + " M";
  return dollars >= 1000 ? number_text(dollars / 1000, 6) + " k" : number_text(dollars, 6);
}

}  // namespace stepcast
