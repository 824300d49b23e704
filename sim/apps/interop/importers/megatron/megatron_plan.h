// Reads Megatron-LM's flags for parallelism, sharding and recomputation.
#pragma once

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Sets the plan of `run`, except for expert parallelism and offload. The model must already be
/// set.
void read_megatron_plan(FlagList& flags, FrameworkRun& run);

}  // namespace stepcast
