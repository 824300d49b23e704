// Compiles published runs into the files of sim/evidence/data (tools/manual/refitting.md).
#pragma once

#include <span>
#include <string>
#include <vector>

#include "sim/base/worker_pool.h"
#include "sim/evidence/observation.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Predicts the runs in `inputs`, which are folders of scenarios or tables, and returns those with
/// a measurement, ordered by team. `first_errors` is a CSV file with the columns run, commit and
/// first_error. Throws Error(kInput) if a run cannot be predicted or `first_errors` names none.
std::vector<Observation> observe_published_runs(std::span<const std::string> inputs,
                                                const std::string& first_errors,
                                                const Library& library,
                                                const WorkerPoolOptions& pool);

}  // namespace stepcast
