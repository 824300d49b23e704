// The prior distributions of how severe a fault is.
#pragma once

#include <initializer_list>
#include <vector>

#include "sim/evidence/observation.h"

namespace stepcast {

/// A distribution of a factor, by default that of a fault without degrees.
struct Severities {
  struct Point {
    double factor = 1, chance = 1;
  };
  std::vector<Point> points = {Point{1, 1}};  ///< the mildest first, the most severe last
  bool is_continuous = false;
};

/// Returns a log-normal distribution around `typical`, cut off at `mildest` and `worst`.
Severities factors_between(double mildest, double typical, double worst);
/// Returns a distribution in which each of `factors` is half as likely as the one before.
Severities factors_among(std::initializer_list<double> factors);

/// Returns the distribution of stepcast's own large errors on the shipped runs, on the side of 1
/// where `worst` is. The chances sum to the share of runs with such an error. `ratio` selects the
/// error: of the first prediction of the time, or of the memory.
Severities large_errors(double Observation::*ratio, double worst);

}  // namespace stepcast
