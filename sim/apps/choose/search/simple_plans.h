// Scores the complexity of plans, and quickly finds a plan for a scenario that has none.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/apps/choose/search/economies.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns a subjective score for how hard a plan is to set up and tune; higher is harder. Data
/// parallelism with ZeRO-1 scores 0. Expert parallelism adds nothing, because it is the standard
/// way to train an MoE model.
int complexity_of(const Plan& plan);

struct Recommendation {
  Plan plan;
  std::string summary = {};                 ///< one-line description of the plan, for reports
  std::vector<std::string> economies = {};  ///< memory-saving settings, as --set arguments
  Seconds expected_step_time = {};
  double risk = 0;  ///< the chance of running out of memory
};

/// Runs a short search for `question`, a scenario without a plan, and returns the recommended plan.
/// Returns nullopt if no plan fits in memory, or if the search does not support the scenario.
std::optional<Recommendation> quick_recommendation(const Scenario& question,
                                                   std::vector<Economy> economies);

/// Like quick_recommendation(), but gives up on plans that must simulate slower than `to_beat`.
std::optional<Recommendation> recommendation_below(const Scenario& question, Seconds to_beat);

/// Returns the plan of quick_recommendation() without memory-saving settings. It is faster if that
/// plan takes long to simulate, because its time is not needed.
std::optional<Plan> quick_plan(const Scenario& question);

/// Returns `question` with a plan that a search has found for it, ready to be predicted.
Scenario with_found_plan(Scenario question, Plan plan);

/// Chooses a simple plan for `question`, a scenario without a plan. It tries variants of the
/// default plan `usual` in order of increasing complexity_of(). At the first complexity where some
/// variants fit with memory to spare, it returns the fastest of them. If no variant fits, it falls
/// back to a plan search, and returns nullopt if that also fails.
std::optional<Plan> simplest_fitting_plan(const Scenario& question, const Plan& usual);

}  // namespace stepcast
