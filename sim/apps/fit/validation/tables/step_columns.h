// Detects unknown columns in a table of measured step times.
#pragma once

#include <string>
#include <vector>

#include "sim/base/csv/csv.h"
#include "sim/base/messages/note.h"

namespace stepcast {

/// Returns a warning for each column of a table of step times that has no effect on any row, with a
/// suggestion: `column "micro_batch" is ignored, did you mean "micro_batch_size"?`. Otherwise a
/// misnamed column would silently change the predicted plan.
std::vector<Note> columns_without_effect(const CsvTable& table);

}  // namespace stepcast
