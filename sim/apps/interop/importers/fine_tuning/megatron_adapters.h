// Reads the LoRA flags of Megatron-LM's forks (MindSpeed-LLM, ms-swift, slime).
#pragma once

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Sets the LoRA adapters of `run` if the flags give both a LoRA rank and target modules. If the
/// LoRA flags are incomplete, or select another fine-tuning method, throws an Error that names the
/// flag.
void read_megatron_adapters(FlagList& flags, FrameworkRun& run);

}  // namespace stepcast
