// Predicts a table of throughputs, row by row, in worker processes.
#pragma once

#include <string>
#include <vector>

#include "sim/base/csv/csv.h"
#include "sim/base/worker_pool.h"
#include "sim/scenario/scenario.h"
#include "sim/validation/validation.h"

namespace stepcast {

/// One answer per record, in order. Measured is the time of a step at the published throughput.
std::vector<RowAnswer> answer_throughputs(const CsvTable& table, const Library& library,
                                          const WorkerPoolOptions& pool,
                                          const std::string& stack = "");

}  // namespace stepcast
