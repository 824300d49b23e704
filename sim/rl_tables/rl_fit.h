// Fits the costs of RL software to measured steps and decoding benchmarks.
#pragma once

#include <string>
#include <vector>

#include "sim/rl_tables/rl_rows.h"

namespace stepcast {

/// Returns the text of sim/rl/data/costs.json: the costs for all rows, and those without each
/// source. The sizes of the errors come from the rows that each fit has left out.
std::string fitted_rl_costs(const std::vector<RlRow>& rows);

}  // namespace stepcast
