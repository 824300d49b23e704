// Compiles published runs into the files of sim/evidence/data (tools/manual/refitting.md).
#pragma once

#include <span>
#include <string>

#include "sim/base/worker_pool.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct EvidenceFiles {
  std::string table, scales;  ///< the texts of runs.tsv and scales.json
};

/// Predicts the runs in `inputs`, which are folders of scenarios or tables, and fits the error
/// models to them. `first_errors` is a CSV file with the columns run, commit and first_error; its
/// last commit with enough runs sets the level of the intervals. Throws Error(kInput) if a run
/// cannot be predicted, or a row of `first_errors` names no run.
EvidenceFiles compile_evidence(std::span<const std::string> inputs, const std::string& first_errors,
                               const Library& library, const WorkerPoolOptions& pool);

}  // namespace stepcast
