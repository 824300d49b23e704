// The configuration that runs a scenario under torchtitan.
#pragma once

#include <string>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// TOML for torchtitan 0.2, the last one that takes it: twenty steps on the text that comes with
/// it. What it says is read back (torchtitan.h) before it is returned: throws Error(kUnsupported)
/// naming the field that torchtitan has no setting for.
std::string torchtitan_config(const Scenario& scenario);

}  // namespace stepcast
