// Predicts a table of throughputs, row by row, in worker processes.
#pragma once

#include <string>
#include <vector>

#include "sim/base/csv/csv.h"
#include "sim/base/worker_pool.h"
#include "sim/scenario/scenario.h"
#include "sim/validation/validation.h"

namespace stepcast {

/// Predicts a table of published throughputs, and returns one result per record, in order. The
/// measured value is the step time at the published throughput.
std::vector<RowAnswer> answer_throughputs(const CsvTable& table, const Library& library,
                                          const WorkerPoolOptions& pool,
                                          const std::string& stack = "");

}  // namespace stepcast
