// Tells simple plans from intricate ones, and finds a plan quickly for a question that has none.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"
#include "sim/search/economies.h"

namespace stepcast {

/// Returns how much there is to set up, to tune and to go wrong in a plan. Data parallelism with
/// ZeRO-1 has 0, and so has expert parallelism, which is the usual way to train an MoE.
int complexity_of(const Plan& plan);

struct Recommendation {
  Plan plan;
  std::string summary;                 ///< the plan as a report shows it
  std::vector<std::string> economies;  ///< those that the plan needs, as --set takes them
  Seconds expected_step_time;
};

/// Returns the plan that a search with little effort recommends for `question`, which has no plan.
/// Returns nothing if no plan fits, or if the question cannot be searched.
std::optional<Recommendation> quick_recommendation(const Scenario& question,
                                                   std::vector<Economy> economies);

/// Returns the fastest of the simplest variants of `usual` that fit and are not tight. If none
/// does, it returns the result of a plan search, which is nothing if no plan fits. `question` has
/// no plan.
std::optional<Plan> simplest_fitting_plan(const Scenario& question, const Plan& usual);

}  // namespace stepcast
