// The table of a plan search.
#pragma once

#include <string>
#include <vector>

#include "sim/base/document/table.h"
#include "sim/search/search.h"

namespace stepcast {

struct PlanRow {
  const FoundPlan* plan;   ///< Its `report` is always set.
  std::size_t number = 0;  ///< the row number for --row
  bool is_recommended = false, is_own = false, is_safer = false;
  std::size_t colour = 0;
  Need need = Need::kLow;
};

/// The colors of the best plan, of those tied with it, of worse ones, and of the user's own.
inline constexpr std::size_t kBestPlanColour = 2, kTiedPlanColour = 0, kWorsePlanColour = 6,
                             kOwnPlanColour = 1;

/// Returns each plan that a report shows once, sorted by the search's goal.
std::vector<PlanRow> shown_plans(const SearchResult& result);

/// Returns the number of the row that has `plan`, or 0.
std::size_t row_of(const std::vector<PlanRow>& rows, const FoundPlan& plan);

/// Returns each plan's degrees, step time, memory and other settings, and the figure that sorts
/// them. With `is_full`, every row also has its throughput and cost. Degrees that are 1 in every
/// row have no column.
Table plan_table(const SearchResult& result, const std::vector<PlanRow>& rows, bool is_full);

}  // namespace stepcast
