// Decides which attention kernel a Megatron-LM run uses. Its default depends on the release.
#pragma once

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Records the attention kernel, and whether attention dropout is used, in the stack options of
/// `run`. The precision and the plan of `run` must already be set.
void read_megatron_attention(FlagList& flags, FrameworkRun& run);

}  // namespace stepcast
