// Generates the script that launches a scenario with the training framework that the scenario's
// software stack names.
#pragma once

#include <string>

#include "sim/apps/interop/exporters/job_script.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Throws Error(kUnsupported) if no launch script can be generated for the scenario's training
/// framework.
void require_launcher(const Scenario& scenario);

/// Runs the checks of launch_script() that do not depend on the parallelism plan, and throws the
/// same errors. This lets a caller report the errors before it starts a plan search. The scenario's
/// plan is ignored.
void require_exportable(const Scenario& scenario, const LaunchOptions& options);

/// Returns whether some plan of the scenario can be exported, by the checks of the export itself.
bool has_launch_script(const Scenario& scenario, const LaunchOptions& options = {});

/// Returns a self-contained bash script that trains the scenario with
/// `scenario.software.framework`. Throws Error(kUnsupported) if the scenario names no framework or
/// has settings that the framework cannot run. The error lists all such settings.
std::string launch_script(const Scenario& scenario, const LaunchOptions& options = {});

}  // namespace stepcast
