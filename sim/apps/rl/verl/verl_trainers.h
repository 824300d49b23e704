// Converts the settings of verl's RL or supervised trainer into a scenario. The caller must
// validate the scenario.
#pragma once

#include <optional>

#include "sim/apps/interop/importers/run_import.h"
#include "sim/apps/rl/verl/verl_log.h"

namespace stepcast {

ImportedRun read_verl_rl(VerlSettings& settings, const std::optional<VerlLog>& log,
                         const FrameworkOptions& options);
ImportedRun read_verl_sft(VerlSettings& settings, const FrameworkOptions& options);

}  // namespace stepcast
