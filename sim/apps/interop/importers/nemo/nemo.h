// Imports NeMo and Megatron Bridge runs from their YAML configs. Both frameworks build on
// Megatron-Core, so their settings are translated into Megatron-LM's flags.
#pragma once

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// These functions import a NeMo or a Megatron Bridge configuration. They throw Error: kInput with
/// every value that can't be parsed, kUnsupported for unsupported settings that affect the step.
FrameworkRun read_nemo_run(FlagList& settings, const FrameworkOptions& options);
FrameworkRun read_bridge_run(FlagList& settings, const FrameworkOptions& options);

}  // namespace stepcast
