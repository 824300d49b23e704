// Generates the script that runs a scenario with Megatron-LM.
#pragma once

#include <string>

#include "sim/apps/interop/exporters/job_script.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns a bash script that trains under Megatron-LM. As a check, the
/// script's flags are parsed back (megatron_flags.h) and compared with the scenario. Throws
/// Error(kUnsupported) with every field that Megatron-LM cannot run.
std::string megatron_command(const Scenario& scenario, const LaunchOptions& options = {});

}  // namespace stepcast
