// Reads the DeepSpeed file of a Megatron-DeepSpeed run.
#pragma once

#include "sim/interop/importers/framework_run.h"
#include "sim/interop/settings/flag_list.h"

namespace stepcast {

/// Applies the file that --deepspeed-config names to a run whose flags have been read. DeepSpeed
/// takes the ZeRO stage and offload from that file, whatever the flags say. If the file is not
/// available, the flags are used instead, and `run` records that. Throws if a file is named that is
/// not available, and no flag gives the stage.
void read_megatron_deepspeed_file(FlagList& flags, FrameworkRun& run);

}  // namespace stepcast
