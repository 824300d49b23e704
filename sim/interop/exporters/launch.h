// The script that launches a scenario under the framework of its stack.
#pragma once

#include <string>

#include "sim/interop/exporters/job_script.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Throws Error(kUnsupported) unless a script can be written for the framework of the scenario's
/// stack.
void require_launcher(const Scenario& scenario);

/// Throws those errors of launch_script() that do not depend on the parallelism plan, so that they
/// can be reported before a plan search runs. The scenario's plan is ignored.
void require_exportable(const Scenario& scenario, const LaunchOptions& options);

/// Returns a self-contained bash script that trains the scenario under
/// `scenario.software.framework`. Throws Error(kUnsupported) if the scenario names no framework, or
/// listing every field that the framework cannot run.
std::string launch_script(const Scenario& scenario, const LaunchOptions& options);

inline std::string launch_script(const Scenario& scenario,
                                 Launcher launcher = Launcher::kEveryNode) {
  return launch_script(scenario, LaunchOptions{.launcher = launcher});
}

}  // namespace stepcast
