// Drawings with seconds to the right: where a time lies, and the numbers below.
#pragma once

#include <string>
#include <vector>

namespace stepcast {

class TimeAxis {
 public:
  /// From `low` to `high` seconds, from `left` to the right end of a page's drawings.
  TimeAxis(double low, double high, int left);

  double x_of(double seconds) const;
  /// The numbers, with their feet at `y`.
  std::string labels(int y) const;

 private:
  int left_;
  std::vector<double> ticks_;
};

}  // namespace stepcast
