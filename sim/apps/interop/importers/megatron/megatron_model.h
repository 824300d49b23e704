// Reads Megatron-LM's flags for the sizes and the architecture of a dense model.
#pragma once

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Reads the model's dimensions and architecture from Megatron-LM's `flags` into `run.model`,
/// except for the MoE and multi-head latent attention settings. The run's sequence length must
/// already be set.
void read_megatron_model(FlagList& flags, FrameworkRun& run);

}  // namespace stepcast
