// Fits the overheads of RL frameworks (RlCosts) to measured RL steps and decoding benchmarks.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/rl/rl_tables/rl_rows.h"

namespace stepcast {

/// Fits the overheads of RL frameworks to the measurements `rows`, and returns the contents for
/// sim/apps/rl/rl/data/costs.json. The file has one fit to all rows, and one for each data source
/// with that source held out. The errors on the held-out rows give the standard deviations and
/// correlations of the prediction error.
std::string fitted_rl_costs(const std::vector<RlRow>& rows);

}  // namespace stepcast
