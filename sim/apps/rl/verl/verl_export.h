// Writes the command that starts an RL scenario in verl.
#pragma once

#include <string>

#include "sim/apps/interop/exporters/job_script.h"
#include "sim/apps/rl/rl/rl_scenario.h"

namespace stepcast {

/// Returns a bash script that starts the scenario in verl 0.7 with Hydra overrides. Throws
/// Error(kUnsupported) if verl's settings cannot represent the plan, and the errors of
/// require_runnable().
std::string verl_script(const RlScenario& scenario, const LaunchOptions& options);

}  // namespace stepcast
