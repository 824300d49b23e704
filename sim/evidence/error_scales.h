// The fitted parameters of the error models: the sigma of each term, and the ends of the intervals.
//
// Errors on runs that were known during development are too small. Intervals of time therefore come
// from "first errors": the error of each run's first prediction, before the model was adapted to
// it.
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
  /// The percentiles of errors in units of the sigma that the model gives each run.
  Percentiles time_percentiles, memory_percentiles;
};

/// The fewest errors from which a 95th percentile is estimated; a rule of thumb.
inline constexpr std::size_t kFewestErrors = 30;

/// Fits the sigmas to `runs`, which are ordered by team. The time percentiles come from all first
/// errors, rescaled to the median size of the first errors of `commit`. The 90 % interval is at
/// least as wide as a normal distribution's. The memory percentiles come from all runs. Throws
/// Error(kInput) if either has fewer than kFewestErrors errors.
ErrorScales fit_error_scales(std::span<const Observation> runs, std::string_view commit);

std::string to_json(const ErrorScales& scales);
ErrorScales read_error_scales(const JsonValue& root);

}  // namespace stepcast
