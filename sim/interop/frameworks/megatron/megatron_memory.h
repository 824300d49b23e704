// Megatron-LM's flags that save memory: the precision-aware optimizer, the fused loss and offload.
#pragma once

#include <string>
#include <vector>

#include "sim/interop/frameworks/flag_list.h"
#include "sim/interop/frameworks/framework_run.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Reads Megatron-LM's memory-saving flags (precision-aware optimizer, fused loss, CPU offload)
/// into the plan and the training settings of `run`. The model and precision of `run` must already
/// be set.
void read_megatron_memory(FlagList& flags, FrameworkRun& run);

/// Returns Megatron-LM's memory-saving flags (precision-aware optimizer, fused loss, CPU offload)
/// for the scenario. It is the inverse of read_megatron_memory().
std::vector<std::string> megatron_memory_flags(const Scenario& scenario);

}  // namespace stepcast
