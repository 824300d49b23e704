// A drawing with seconds to the right and any figure upwards: dots, a curve, a limit.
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
  /// Both axes end at round numbers; `label` writes a figure.
  Plot(Range seconds, Range figures, const std::function<std::string(double)>& label);

  /// Draws a line over `doubt` through the dot.
  void dot(double seconds, Range doubt, double figure, std::size_t colour, const std::string& name);
  /// Points are seconds and figures.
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

/// Labels shares on an axis: "25 %".
std::string share_label(double share);

}  // namespace stepcast
