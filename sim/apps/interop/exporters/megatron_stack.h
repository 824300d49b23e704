// Translates the options of a scenario's software stack into Megatron-LM flags and environment
// variables.
#pragma once

#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the flags for the attention kernel, dropout, fusions, pipeline overlap and CUDA graphs.
std::vector<std::string> megatron_stack_flags(const Scenario& scenario);

/// Returns the environment variables that Megatron-LM needs for the plan, as "NAME=value".
std::vector<std::string> megatron_environment(const Scenario& scenario);

}  // namespace stepcast
