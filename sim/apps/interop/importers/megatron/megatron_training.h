// Reads Megatron-LM's flags for the batch, the precision, the optimizer and CUDA graphs.
#pragma once

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Reads Megatron-LM's training flags into `run`, including whether CUDA graphs are used.
void read_megatron_training(FlagList& flags, FrameworkRun& run);

}  // namespace stepcast
