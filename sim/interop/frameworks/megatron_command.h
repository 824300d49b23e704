// The command that runs a scenario under Megatron-LM.
#pragma once

#include <string>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// A script for `bash`, on every node alike: twenty steps on made-up data, which is what a
/// prediction is compared with. What it says is read back (megatron_flags.h) before it is returned:
/// throws Error(kUnsupported) naming the field of model or plan that Megatron-LM has no flag for.
std::string megatron_command(const Scenario& scenario);

}  // namespace stepcast
