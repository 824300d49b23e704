// Puts the simulated plans of a search into the order in which they are recommended.
#pragma once

#include <functional>

#include "sim/search/search.h"

namespace stepcast {

/// A plan with tight memory yields to one with room that is at most this fraction worse.
inline constexpr double kPriceOfSafety = 0.02;

/// Sorts result.plans, keeps those within options.within of the best, and removes slower variants.
/// Sets best_of_question, and the reports and ties of the first options.top plans. `add_report`
/// gives a plan its report.
void rank_plans(SearchResult& result, const SearchOptions& options,
                const std::function<void(FoundPlan&)>& add_report);

}  // namespace stepcast
