// Curves as SVG: panels side by side with one legend. Colours hold on white and on black.
#pragma once

#include <string>
#include <utility>
#include <vector>

namespace stepcast {

struct Curve {
  std::string name;
  std::vector<std::pair<double, double>> points;  ///< by rising x; at least one
};

struct ChartPanel {
  std::string x_label, y_label;
  std::vector<Curve> curves;  ///< the same names in every panel
};

/// The document. Axes begin and end at round numbers.
std::string chart_svg(const std::string& title, const std::vector<ChartPanel>& panels);

/// Up to some `count` round numbers from `low` to `high`, those just outside included.
std::vector<double> round_ticks(double low, double high, int count);

}  // namespace stepcast
