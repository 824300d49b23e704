// Predicts a table of step times, row by row, in worker processes.
#pragma once

#include <vector>

#include "sim/base/csv/csv.h"
#include "sim/base/worker_pool.h"
#include "sim/scenario/scenario.h"
#include "sim/validation/validation.h"

namespace stepcast {

/// One answer per record, in order. Runs that did not fit are asked for their memory only.
std::vector<RowAnswer> answer_step_times(const CsvTable& table, const Library& library,
                                         const WorkerPoolOptions& pool,
                                         const std::string& stack = "");

}  // namespace stepcast
