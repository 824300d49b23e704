// The columns of a table of step times: which there are, and which of a user's own say nothing.
#pragma once

#include <string>
#include <vector>

#include "sim/base/csv/csv.h"

namespace stepcast {

/// A line for each column that has no effect on any row, with the one that was probably meant:
/// `column "micro_batch" does not count, did you mean "micro_batch_size"?`. A table whose plans are
/// partly overlooked is predicted as another one.
std::vector<std::string> columns_without_effect(const CsvTable& table);

}  // namespace stepcast
