// The fitted parameters of the error models: the standard deviation (sigma) of each error term, and
// the percentiles that bound the prediction intervals.
//
// Errors on runs that were known during development underestimate the error on new runs. Step time
// intervals are therefore based on "first errors": the error of each run's first prediction, made
// before the simulator was adapted to that run.
#pragma once

#include <array>
#include <span>
#include <string>
#include <vector>

#include "sim/base/json_document.h"
#include "sim/evidence/observation.h"

namespace stepcast {

/// The 5th, 25th, 75th and 95th percentile of a quantity.
using Percentiles = std::array<double, 4>;
inline constexpr Percentiles kNormalPercentiles = {-1.645, -0.674, 0.674, 1.645};
/// A normal distribution has 80 % of its mass within this many standard deviations of the mean.
inline constexpr double kLikelyScore = 1.282;

/// Turns the error model's sigma of a step time into intervals. New runs also err for reasons that
/// no term knows, so their errors differ less between jobs than the model's sigmas do.
struct TimeWidths {
  /// The share `common_share` of each job's variance is replaced by that of the median job.
  double common_share = 0, median_sigma = 0;
  Percentiles percentiles = kNormalPercentiles;  ///< in units of stated_sigma()

  double stated_sigma(double model_sigma) const;
};

struct ErrorScales {
  std::vector<double> time_sigmas, memory_sigmas;  ///< the standard deviation of each ErrorTerm
  TimeWidths time_widths;
  /// The percentiles of the errors, each divided by the sigma that the model predicts for its run.
  Percentiles memory_percentiles;
};

/// The minimum number of prediction errors needed to estimate their 95th percentile. The value is a
/// rule of thumb.
inline constexpr std::size_t kFewestErrors = 30;

struct HeldOutError {
  const Observation* run;
  double error;  ///< ln(measured / predicted)
  double sigma;  ///< the sigma of an error model that is fitted without the run's team
};

/// Returns the first errors of `runs`, which must be sorted by team and outlive the result.
std::vector<HeldOutError> first_errors_of(std::span<const Observation> runs,
                                          const std::vector<double>& time_sigmas);

/// Fits the widths to `errors`. Those of the git commits `recent` decide the common share, and the
/// least accurate of these commits sets the overall width. The 90 % interval is at least as wide as
/// a normal distribution's. Throws Error(kInput) if `recent` has fewer than kFewestErrors errors.
TimeWidths fit_time_widths(std::span<const HeldOutError> errors,
                           std::span<const std::string> recent);

/// Fits the error terms' standard deviations and the widths of the intervals to `runs`, which must
/// be sorted by team. Throws Error(kInput) as fit_time_widths() does, and if fewer than
/// kFewestErrors runs have a measured peak memory.
ErrorScales fit_error_scales(std::span<const Observation> runs,
                             std::span<const std::string> recent);

std::string to_json(const ErrorScales& scales);
ErrorScales read_error_scales(const JsonValue& root);

}  // namespace stepcast
