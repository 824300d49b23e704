// Fits the overheads of RL frameworks (RlCosts) to measured RL steps and decoding benchmarks.
#pragma once

#include <string>
#include <vector>

#include "sim/rl_tables/rl_rows.h"

namespace stepcast {

/// Returns the text of sim/rl/data/costs.json: the costs fitted to all rows, and those fitted with
/// each source held out. The sigmas and correlations come from the errors on the held-out rows.
std::string fitted_rl_costs(const std::vector<RlRow>& rows);

}  // namespace stepcast
