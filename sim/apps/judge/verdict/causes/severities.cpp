#include "sim/apps/judge/verdict/causes/severities.h"

#include <cmath>

#include "sim/base/numerics/portable_math.h"
#include "sim/evidence/evidence.h"

namespace stepcast {
namespace {

Severities with_total_chance(Severities severities, double total) {
  double sum = 0;
  for (const Severities::Point& point : severities.points) sum += point.chance;
  for (Severities::Point& point : severities.points) point.chance *= total / sum;
  return severities;
}

/// Returns factors about 3 % apart, each weighted by the `density` of its logarithm.
template <typename Density>
Severities factor_grid(double mildest, double worst, double total, const Density& density) {
  constexpr double kSpacing = 0.03;
  const double width = natural_log(worst / mildest);
  const int steps = 1 + static_cast<int>(std::abs(width) / kSpacing);
  Severities grid{.points = {}, .is_continuous = true};
  for (int i = 0; i <= steps; ++i) {
    const double factor = i == 0 ? mildest : mildest * exponential(width * i / steps);
    grid.points.push_back({factor, density(natural_log(factor))});
  }
  return with_total_chance(grid, total);
}

}  // namespace

Severities factors_between(double mildest, double typical, double worst) {
  constexpr double kScoreOfWorst = 2.5;
  const double center = natural_log(typical), sigma = natural_log(worst / typical) / kScoreOfWorst;
  return factor_grid(mildest, worst, 1, [&](double logarithm) {
    const double score = (logarithm - center) / sigma;
    return exponential(-score * score / 2);
  });
}

Severities factors_among(std::initializer_list<double> factors) {
  Severities listed{.points = {}};
  for (const double factor : factors)
    listed.points.push_back({factor, listed.points.empty() ? 1 : listed.points.back().chance / 2});
  return with_total_chance(listed, 1);
}

Severities large_errors(double Observation::*ratio, double worst) {
  // Smaller errors are the noise of every hypothesis.
  // The excess of ln(error) over a threshold is fitted with an exponential distribution. One
  // imagined run with a factor of 2 keeps the fit defined on a side without large errors.
  constexpr double kThreshold = 0.5;
  const double sign = worst > 1 ? 1 : -1;
  double runs = 1, large = 1, excess = natural_log(2) - kThreshold;
  for (const Observation& run : shipped_runs()) {
    if (run.*ratio <= 0) continue;
    ++runs;
    const double beyond = sign * natural_log(run.*ratio) - kThreshold;
    if (beyond <= 0) continue;
    ++large;
    excess += beyond;
  }
  return factor_grid(exponential(sign * kThreshold), worst, large / runs, [&](double logarithm) {
    return exponential(-sign * logarithm * large / excess);
  });
}

}  // namespace stepcast
