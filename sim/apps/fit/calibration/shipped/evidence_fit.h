// Generates the files in sim/evidence/data, which describe stepcast's prediction errors on
// published runs (tools/manual/refitting.md).
#pragma once

#include <span>
#include <string>

#include "sim/base/worker_pool.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct EvidenceFiles {
  std::string table, scales;  ///< the texts of runs.tsv and scales.json
};

/// Predicts the runs in `inputs`, which are folders of scenarios or CSV tables, and fits the error
/// models to them. `first_errors` is a CSV file with the error of each run's first (blind)
/// prediction, in the columns run, commit and first_error. The errors of the last two commits with
/// enough rows set the width of the prediction intervals. Throws Error(kInput) if a run cannot be
/// predicted, or a row of `first_errors` names an unknown run.
EvidenceFiles compile_evidence(std::span<const std::string> inputs, const std::string& first_errors,
                               const Library& library, const WorkerPoolOptions& pool);

}  // namespace stepcast
