// Puts the simulated plans of a search into the order in which they are recommended.
#pragma once

#include "sim/apps/choose/search/search.h"

namespace stepcast {

/// Returns the figure that a buyer would budget for: that of the upper quartile of the step time,
/// with an allowance for running out of memory. `plan` must have its report.
double budgeted_figure(const FoundPlan& plan);

/// Plans within this fraction of each other count as equally good, so the user's own or the
/// simplest of them is recommended.
inline constexpr double kEqualWithin = 0.02;

/// Replaces the rent of a step, which orders the plans for one number of GPUs, by its share of the
/// whole run's bill. Failures, spares and delays cost a larger job more.
void bill_whole_run(const SearchResult& result, const SearchOptions& options, FoundPlan& plan);

/// Returns the plan to recommend for one searched scenario, whose best-scoring plan is `fastest`.
/// Among the plans near it, the safe ones come first, then those with the fewest unmeasured
/// options, and then the simplest of those that are equally good.
FoundPlan recommended(const SearchResult& result, const FoundPlan& fastest,
                      const SearchOptions& options);

/// Sorts `result.plans`, best first. Removes plans that are worse than the best by more than the
/// fraction `options.within`, and plans that are slower variants of another plan. Stores the best
/// plan for each GPU count in `result.best_of_question`. Only the first `options.top` plans keep
/// their reports, and they are compared with the best plan.
void rank_plans(SearchResult& result, const SearchOptions& options);

/// Returns whether `a` and `b` are the same plan for the same scenario, ignoring fields that have
/// no effect.
bool is_same_choice(const FoundPlan& a, const FoundPlan& b);

/// Sets plan.chance, the probability that `plan` beats the recommended plan (result.plans.front()),
/// and plan.tied.
void compare_with_best(const SearchResult& result, FoundPlan& plan);

}  // namespace stepcast
