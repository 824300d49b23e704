// The configuration that runs a scenario under torchtitan.
#pragma once

#include <string>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns a TOML config for torchtitan 0.2, the last version that accepts TOML: twenty steps on
/// its bundled dataset. The config is parsed back (torchtitan.h) before it is returned. Throws
/// Error(kUnsupported) naming the field that torchtitan has no setting for.
std::string torchtitan_config(const Scenario& scenario);

}  // namespace stepcast
