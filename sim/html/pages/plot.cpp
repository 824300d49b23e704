#include "sim/html/pages/plot.h"

#include "sim/base/printed.h"
#include "sim/base/xml_text.h"
#include "sim/html/drawing/chart.h"

namespace stepcast {
namespace {

constexpr int kPlotHeight = 280, kPlotLeft = 110, kPlotTop = 10, kPlotBottom = 35;

}  // namespace

Plot::Plot(Range seconds, Range figures, const std::function<std::string(double)>& label)
    : axis_(seconds.low, seconds.high, kPlotLeft),
      ticks_(round_ticks(figures.low, figures.high, 5)),
      shapes_(axis_.labels(kPlotHeight - 12)) {
  for (const double tick : ticks_) {
    across("axis", tick);
    shapes_ +=
        printed("<text x=\"%d\" y=\"%.1f\" text-anchor=\"end\">", kPlotLeft - 10, y_of(tick) + 4) +
        xml_escaped(label(tick)) + "</text>\n";
  }
}

double Plot::y_of(double figure) const {
  const double below_top = (ticks_.back() - figure) / (ticks_.back() - ticks_.front());
  return kPlotTop + below_top * (kPlotHeight - kPlotTop - kPlotBottom);
}

void Plot::across(const char* style, double figure) {
  shapes_ += printed("<line class=\"%s\" x1=\"%d\" x2=\"%d\" y1=\"%.1f\" y2=\"%.1f\"/>\n", style,
                     kPlotLeft, kDrawingWidth, y_of(figure), y_of(figure));
}

void Plot::limit(double figure) { across("limit", figure); }

void Plot::dot(double seconds, Range doubt, double figure, std::size_t colour,
               const std::string& name) {
  const double y = y_of(figure);
  shapes_ += printed(
                 "<g fill=\"var(--c%zu)\" stroke=\"var(--c%zu)\"><line x1=\"%.1f\" x2=\"%.1f\" "
                 "y1=\"%.1f\" y2=\"%.1f\"/><circle cx=\"%.1f\" cy=\"%.1f\" r=\"6\"><title>",
                 colour, colour, axis_.x_of(doubt.low), axis_.x_of(doubt.high), y, y,
                 axis_.x_of(seconds), y) +
             xml_escaped(name) + "</title></circle></g>\n";
}

void Plot::curve(const std::vector<std::pair<double, double>>& points) {
  shapes_ += "<polyline fill=\"none\" stroke=\"var(--c0)\" stroke-width=\"2\" points=\"";
  for (const auto& [seconds, figure] : points)
    shapes_ += printed("%.1f,%.1f ", axis_.x_of(seconds), y_of(figure));
  shapes_ += "\"/>\n";
}

void Plot::add_to(Page& page, const std::string& title) const {
  page.drawing(kDrawingWidth, kPlotHeight, title, shapes_);
}

std::string share_label(double share) { return printed("%.5g %%", 100 * share); }

}  // namespace stepcast
