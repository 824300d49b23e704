// Extracts from a step's report the inputs for estimating a whole training run.
#pragma once

#include "sim/predict/result/step_report.h"

namespace stepcast {

/// The z-scores of the 75th and 90th percentiles of a normal distribution.
inline constexpr double kUpperQuartile = 0.6745, kUpperDecile = 1.2816;

std::int64_t num_gpus(const Report& report);

/// Returns the time, tokens, size and power of one step, for extrapolation to a whole training
/// run. `report` must be the report of `scenario`, which supplies the prices.
RunStep run_step(const Scenario& scenario, const Report& report);

}  // namespace stepcast
