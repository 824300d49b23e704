// Turns the rows of a table of training runs into scenarios, which predict_runs() then scores.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/fit/validation/published_run.h"
#include "sim/apps/fit/validation/validate.h"

namespace stepcast {

/// Returns a run for each row of a table of step times, throughputs or fine-tuning runs. If `stack`
/// is not empty, every row is predicted with that software stack instead of the stack of its
/// framework.
std::vector<PublishedRun> table_runs(LedgerKind kind, const CsvTable& table, const Library& library,
                                     const std::string& stack = "");

}  // namespace stepcast
