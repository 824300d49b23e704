// The configurations and scripts that run a scenario under torchtitan.
#pragma once

#include <string>

#include "sim/apps/interop/exporters/job_script.h"
#include "sim/frameworks/torchtitan_rules.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Throws Error(kUnsupported) if the checkpoint or dataset in `options` cannot be exported for
/// torchtitan `version`. The scenario's model must pass check_torchtitan().
void check_titan_files(const Scenario& scenario, TitanVersion version,
                       const LaunchOptions& options);

/// Returns a TOML config for torchtitan 0.2.2, the last version that accepts TOML. The config
/// trains for 20 steps on torchtitan's bundled dataset. As a check, the settings are parsed back
/// (torchtitan.h) and compared with the scenario. Throws an Error(kUnsupported) that lists every
/// field that this version cannot run.
std::string torchtitan_config(const Scenario& scenario);

/// Returns a bash script that writes the configuration for torchtitan `version` (a TOML file or a
/// Python module) and starts the training. Throws the same errors as torchtitan_config().
std::string torchtitan_script(const Scenario& scenario, TitanVersion version,
                              const LaunchOptions& options);

}  // namespace stepcast
