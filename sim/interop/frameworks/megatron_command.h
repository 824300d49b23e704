// The command that runs a scenario under Megatron-LM.
#pragma once

#include <string>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns a bash script, identical on every node, that trains twenty steps on mock data for
/// comparison with a prediction. The script is parsed back (megatron_flags.h) before it is
/// returned. Throws Error(kUnsupported) naming the model or plan field that Megatron-LM has no flag
/// for.
std::string megatron_command(const Scenario& scenario);

}  // namespace stepcast
