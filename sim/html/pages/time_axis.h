// The horizontal time axis of a drawing: maps seconds to x coordinates and draws tick labels.
#pragma once

#include <string>
#include <vector>

namespace stepcast {

class TimeAxis {
 public:
  /// Maps `low` to `high` seconds onto the range from `left` to the right edge of a drawing.
  TimeAxis(double low, double high, int left);

  double x_of(double seconds) const;
  /// Returns the tick labels, with their baseline at `y`.
  std::string labels(int y) const;

 private:
  int left_;
  std::vector<double> ticks_;
};

}  // namespace stepcast
