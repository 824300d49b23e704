// Compares predictions of reinforcement learning (RL) steps or of decoding with tables of
// measurements. If a row's data source was used to fit the shipped cost parameters, the row is
// predicted with parameters fitted without that source, so its error is a held-out error.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/fit/validation/validation.h"
#include "sim/apps/rl/rl_tables/rl_rows.h"

namespace stepcast {

/// Returns the prediction errors for `rows`, which are either RL steps (excluding reward
/// computation) or decoding benchmarks, grouped by the labels in `by`. For RL steps, additional
/// groups labeled "quantity" hold the error of each phase, and the step-time error after
/// calibrating on another run with the same source, model and GPU.
Validation validate_rl(const std::vector<RlRow>& rows, const std::vector<std::string>& by);

}  // namespace stepcast
