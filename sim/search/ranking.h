// Puts the simulated plans of a search into the order in which they are recommended.
#pragma once

#include <functional>

#include "sim/search/search.h"

namespace stepcast {

/// A plan that barely fits in GPU memory is ranked below a plan with memory to spare if the latter
/// is worse by at most this fraction.
inline constexpr double kPriceOfSafety = 0.02;

/// Sorts `result.plans`, keeps the plans within the fraction `options.within` of the best, and
/// removes those that are slower variants of another. Records the best plan for each number of GPUs
/// (best_of_question). For the first `options.top` plans, calls `add_report` to attach the full
/// prediction, and marks statistical ties.
void rank_plans(SearchResult& result, const SearchOptions& options,
                const std::function<void(FoundPlan&)>& add_report);

}  // namespace stepcast
