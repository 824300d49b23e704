// A table of plans that fits in 100 columns.
#pragma once

#include <string>
#include <vector>

#include "sim/search/search.h"

namespace stepcast {

struct PlanRow {
  std::string mark;       ///< the first column, such as "1" or "yours"
  const FoundPlan* plan;  ///< It has a report.
};

/// Returns a header and one line for each row: its degrees, step time, MFU, throughput, memory and
/// cost. The other settings of a plan follow on a second line. Degrees that are 1 in every row have
/// no column.
std::string plan_table(const SearchResult& result, const std::vector<PlanRow>& rows);

}  // namespace stepcast
