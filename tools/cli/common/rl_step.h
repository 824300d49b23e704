// Prints the prediction of an RL step, for `predict` and `memory`.
#pragma once

#include <string>

#include "sim/rl/rl_work.h"

namespace stepcast::cli {

/// Throws Error(kInfeasible) if a phase does not fit in memory.
void require_fit(const RlScenario& scenario, const RlMemory& memory);

/// Also writes the HTML file `page`, unless that is empty. `ignores_memory` allows a step that does
/// not fit.
void print_rl_step(const RlScenario& scenario, bool json, const std::string& page,
                   bool ignores_memory);

}  // namespace stepcast::cli
