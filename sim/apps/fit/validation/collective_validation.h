// Compares measured communication times with predictions: tables of nccl-tests sweeps, which the
// shipped network profiles alone predict, and tables of MoE dispatch and combine times.
#pragma once

#include <vector>

#include "sim/apps/fit/validation/validation.h"
#include "sim/base/csv/csv.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// One answer per record, in order. Systems are those of collective_systems.csv in the folder of
/// `table.file`; without it, or when it does not know a row's system, rows are skipped.
std::vector<RowAnswer> answer_collectives(const CsvTable& table, const Library& library);

// Compares DeepEP's measured MoE dispatch and combine times with stepcast's predictions. These use
// the "by_node" dispatcher, which sends one copy of a token to each destination node.

/// Returns the measured and the predicted time for each row of `table`. The time covers an FP8 MoE
/// dispatch and a BF16 combine; the measurement includes DeepEP's notify phase for each. Each row
/// is predicted on NVIDIA's reference cluster for its GPU model.
std::vector<RowAnswer> answer_dispatches(const CsvTable& table, const Library& library);

}  // namespace stepcast
