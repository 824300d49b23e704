// A plot with seconds on the x axis and any quantity on the y axis: dots, a curve and a limit line.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "sim/html/pages/page.h"
#include "sim/html/pages/time_axis.h"

namespace stepcast {

class Plot {
 public:
  struct Range {
    double low = 0, high = 0;
  };
  /// Creates an empty plot with the x range `seconds` and the y range `figures`. Both axes end at
  /// round numbers; `label` formats a y value.
  Plot(Range seconds, Range figures, const std::function<std::string(double)>& label);

  /// Draws a dot with a horizontal error bar that spans `doubt`.
  void dot(double seconds, Range doubt, double figure, std::size_t colour, const std::string& name);
  /// Draws a curve through (seconds, y value) points.
  void curve(const std::vector<std::pair<double, double>>& points);
  void limit(double figure);
  void add_to(Page& page, const std::string& title) const;

 private:
  double y_of(double figure) const;
  void across(const char* style, double figure);

  TimeAxis axis_;
  std::vector<double> ticks_;
  std::string shapes_;
};

/// Formats a fraction as an axis label: "25 %".
std::string share_label(double share);

}  // namespace stepcast
