// A table of plans that fits in 100 columns.
#pragma once

#include <string>
#include <vector>

#include "sim/base/document/table.h"
#include "sim/search/search.h"

namespace stepcast {

struct PlanRow {
  std::string mark;       ///< the first column, such as "1" or "yours"
  const FoundPlan* plan;  ///< It has a report.
  std::size_t colour = 0;
};

/// The colors of the best plan, of those tied with it, of worse ones, and of the user's own.
inline constexpr std::size_t kBestPlanColour = 2, kTiedPlanColour = 0, kWorsePlanColour = 6,
                             kOwnPlanColour = 1;

/// Returns the plans that a report shows. With `is_numbered`, each has a different mark.
std::vector<PlanRow> shown_plans(const SearchResult& result, bool is_numbered);

/// Returns each plan's degrees, step time, MFU, throughput, memory and cost, with its other
/// settings as a note. Degrees that are 1 in every row have no column.
Table plan_table(const SearchResult& result, const std::vector<PlanRow>& rows);

}  // namespace stepcast
