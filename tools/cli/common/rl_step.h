// Helpers for RL steps that the commands `predict` and `memory` share.
#pragma once

#include "sim/apps/rl/rl/rl_prediction.h"

namespace stepcast::cli {

/// Throws Error(kInfeasible) if any phase of the RL step does not fit in memory.
void require_fit(const RlScenario& scenario, const RlMemory& memory);

/// Calls predict_rl(), and shows its progress.
RlPrediction predict_rl_with_progress(const RlScenario& scenario);

}  // namespace stepcast::cli
