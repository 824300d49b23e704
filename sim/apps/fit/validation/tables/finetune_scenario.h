// Converts a row of a table of fine-tuning runs into a scenario. The row is first converted like a
// row of step times (step_scenario.h), and its other columns are then applied as `--set` overrides.
#pragma once

#include <string>

#include "sim/apps/fit/validation/tables/finetune_setup.h"
#include "sim/apps/fit/validation/tables/row_scenario.h"

namespace stepcast {

/// Returns the scenario of the row, or the reason to skip it. A non-empty `stack_name` replaces the
/// row's framework.
RowOutcome to_scenario(const FinetuneRow& row, const GpuMachines& machines, RowLibrary& library,
                       const std::string& stack_name);

}  // namespace stepcast
