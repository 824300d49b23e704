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

struct ErrorScales {
  std::vector<double> time_sigmas, memory_sigmas;  ///< the standard deviation of each ErrorTerm
  /// The percentiles of the standardized errors. Each run's error is standardized by dividing it by
  /// the standard deviation that the model predicts for that run.
  Percentiles time_percentiles, memory_percentiles;
};

/// The minimum number of prediction errors needed to estimate their 95th percentile. The value is a
/// rule of thumb.
inline constexpr std::size_t kFewestErrors = 30;

/// Fits the error terms' standard deviations and the percentiles of the prediction intervals to
/// `runs`, which must be sorted by team.
///
/// The time percentiles come from the error of each run's first prediction, made before stepcast
/// was tuned to that run. These errors are rescaled to the median magnitude of the first-prediction
/// errors of the git commit `commit`. The 90 % time interval is at least as wide as a normal
/// distribution's. The memory percentiles come from all runs with a measured peak memory.
///
/// Throws Error(kInput) if fewer than kFewestErrors runs have a measured peak memory, or fewer than
/// that were first predicted by `commit`.
ErrorScales fit_error_scales(std::span<const Observation> runs, std::string_view commit);

std::string to_json(const ErrorScales& scales);
ErrorScales read_error_scales(const JsonValue& root);

}  // namespace stepcast
