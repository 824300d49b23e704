// Megatron-LM's flags that save memory: the precision-aware optimizer, the fused loss and offload.
#pragma once

#include <string>
#include <vector>

#include "sim/interop/frameworks/flag_list.h"
#include "sim/interop/frameworks/framework_run.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Reads these flags into the plan and the training of `run`, whose model and precision must be
/// known.
void read_megatron_memory(FlagList& flags, FrameworkRun& run);

/// Returns the flags that read_megatron_memory() reads as the scenario's plan and training.
std::vector<std::string> megatron_memory_flags(const Scenario& scenario);

}  // namespace stepcast
