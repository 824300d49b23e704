// Megatron-LM's flags that save memory: the precision-aware optimizer, the fused loss and offload.
#pragma once

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Stands for Megatron-Core's store_param_remainders = false, which has no flag in Megatron-LM.
inline constexpr const char* kNoRemaindersFlag = "--no-store-param-remainders";

/// Reads Megatron-LM's memory-saving flags (precision-aware optimizer, fused loss, CPU offload)
/// into the plan and the training settings of `run`. The model and precision of `run` must already
/// be set.
void read_megatron_memory(FlagList& flags, FrameworkRun& run);

}  // namespace stepcast
