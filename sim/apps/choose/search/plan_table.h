// The rows of a plan search, as figures and as a table.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/choose/search/search.h"
#include "sim/base/answer/figures.h"

namespace stepcast {

struct PlanRow {
  const FoundPlan* plan;   ///< the plan in this row; plan->report is always set
  std::size_t number = 0;  ///< the row number for --row
  bool is_recommended = false, is_own = false, is_safer = false;
  std::size_t colour = 0;
  Need need = Need::kLow;
};

/// Color indices for the best plan, plans tied with the best, worse plans, and the user's plan.
inline constexpr std::size_t kBestPlanColour = 2, kTiedPlanColour = 0, kWorsePlanColour = 6,
                             kOwnPlanColour = 1;

/// Returns one row for each distinct plan that the report shows, sorted by the search objective
/// (time, cost or energy).
std::vector<PlanRow> shown_plans(const SearchResult& result);

/// Returns the number of the row that has `plan`, or 0.
std::size_t row_of(const std::vector<PlanRow>& rows, const FoundPlan& plan);

/// Returns the figures and notes of `found`. A plan without a report has only a few.
Figures found_figures(const SearchResult& result, const std::vector<PlanRow>& rows,
                      const FoundPlan& found);

/// Returns a table of each plan's parallel degrees, step time, memory, other settings, and value of
/// the search objective. If `is_full` is true, the table also shows throughput and cost. Optional
/// parallel degrees that are 1 in every row get no column.
Table plan_table(const SearchResult& result, const std::vector<PlanRow>& rows, bool is_full);

}  // namespace stepcast
