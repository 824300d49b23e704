// Lists the assumptions behind the memory estimate of a fine-tuning run, for display in reports.
// They cover settings that change memory use by over 10 % and that users often overlook: the dtypes
// in which a model is loaded, and optional kernel packages.
#pragma once

#include <vector>

#include "sim/scenario/scenario.h"
#include "sim/workload/step_facts.h"

namespace stepcast {

/// Adds the assumptions behind the scenario's memory estimate, and their summaries, to `facts`.
/// Adds nothing unless the scenario uses a software stack for fine-tuning.
void add_memory_assumptions(const Scenario& scenario, WorkloadFacts& facts);

}  // namespace stepcast
