// Extracts from a step's report the inputs for estimating a whole training run.
#pragma once

#include "sim/report/report.h"

namespace stepcast {

std::int64_t num_gpus(const Report& report);

/// Returns the step with the prices of `scenario`. `report` must be that scenario's report.
RunStep run_step(const Scenario& scenario, const Report& report);

}  // namespace stepcast
