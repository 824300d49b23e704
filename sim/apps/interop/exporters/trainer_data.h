// Generates the data preparation code of an exported Hugging Face Trainer program.
#pragma once

#include <string>

#include "sim/apps/interop/exporters/job_script.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns Python statements that define the Trainer's dataset (`sequences`) and its collate
/// function (`collate`). The samples come from `options.dataset`; without a dataset, they are
/// random tokens with the scenario's sequence lengths. The variables CHECKPOINT, `config` and
/// `arguments` must already be defined.
std::string trainer_data(const Scenario& scenario, const LaunchOptions& options);

}  // namespace stepcast
