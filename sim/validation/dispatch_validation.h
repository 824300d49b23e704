// Compares DeepEP's measured MoE dispatch and combine times with stepcast's predictions for its
// by_node token dispatcher.
#pragma once

#include <vector>

#include "sim/base/csv/csv.h"
#include "sim/scenario/scenario.h"
#include "sim/validation/validation.h"

namespace stepcast {

/// Returns the measured and the predicted time for each row of `table`. The time is the sum of an
/// FP8 dispatch, a BF16 combine and their notify phases. Each row is predicted on NVIDIA's
/// reference cluster for its GPU model.
std::vector<RowAnswer> answer_dispatches(const CsvTable& table, const Library& library);

}  // namespace stepcast
