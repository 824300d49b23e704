// Writes Megatron-LM's flags that do not affect the step time: data, checkpoints, the learning rate
// and model constants such as the RoPE base.
#pragma once

#include "sim/apps/interop/exporters/job_script.h"

namespace stepcast {

/// Appends the flags for data, checkpoints, the learning rate and model constants to `job`, and
/// lists the settings that the user still has to choose.
void add_megatron_run(const Scenario& scenario, const LaunchOptions& options, TrainingJob& job);

}  // namespace stepcast
