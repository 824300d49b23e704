// Reads the DeepSpeed file of a Megatron-DeepSpeed run.
#pragma once

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Applies the --deepspeed-config file to `run`, whose flags must already have been read. As in
/// DeepSpeed, the file's ZeRO stage and offload settings override the flags. If the file is
/// unavailable, the flags are used instead and the assumption is recorded in `run`. Throws if the
/// named file is unavailable and --zero-stage is not given.
void read_megatron_deepspeed_file(FlagList& flags, FrameworkRun& run);

}  // namespace stepcast
