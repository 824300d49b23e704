// Imports a DeepSpeed run from its JSON config, which does not describe the model.
#pragma once

#include "sim/apps/interop/importers/config.h"
#include "sim/apps/interop/importers/versions/releases.h"

namespace stepcast {

FrameworkRun read_deepspeed_run(FlagList& settings, const FrameworkOptions& options);

/// Reads all DeepSpeed settings except the batch size and the precision into `run`, and reports
/// unknown keys. Missing keys have the defaults of `releases`.
void read_deepspeed_engine(Config& config, FrameworkRun& run, const Releases& releases = {});

}  // namespace stepcast
