// Lists the assumptions behind the memory estimate of a fine-tuning run, for display in reports.
// They cover settings that change memory use by over 10 % and that users often overlook: the dtypes
// in which a model is loaded, and optional kernel packages.
#pragma once

#include <vector>

#include "sim/scenario/scenario.h"
#include "sim/workload/step_facts.h"

namespace stepcast {

/// Returns the memory assumptions that apply to the scenario. The list is empty unless the scenario
/// uses a fine-tuning framework.
std::vector<MemoryAssumption> memory_assumptions(const Scenario& scenario);

}  // namespace stepcast
