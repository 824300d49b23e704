// Imports a DeepSpeed run from its JSON config, which does not describe the model.
#pragma once

#include "sim/interop/importers/config.h"

namespace stepcast {

FrameworkRun read_deepspeed_run(FlagList& settings, const FrameworkOptions& options);

/// Reads all DeepSpeed settings except the batch size and the precision into `run`, and reports
/// unknown keys.
void read_deepspeed_engine(Config& config, FrameworkRun& run);

}  // namespace stepcast
