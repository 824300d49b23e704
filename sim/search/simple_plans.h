// Scores the complexity of plans, and quickly finds a plan for a scenario that has none.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"
#include "sim/search/economies.h"

namespace stepcast {

/// Returns a score for how hard a plan is to set up and tune; the points are a judgment. Data
/// parallelism with ZeRO-1 has 0, and so has expert parallelism, the usual way to train an MoE.
int complexity_of(const Plan& plan);

struct Recommendation {
  Plan plan;
  std::string summary;                 ///< the plan as a report shows it
  std::vector<std::string> economies;  ///< the memory-saving settings that it needs, for --set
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
