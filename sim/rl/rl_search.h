// Chooses the settings of an RL step that do not affect learning: the engines' parallelism and
// memory share, offload, the token budget, the trainer's plan and the size of a separate pool.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/document/document.h"
#include "sim/rl/rl_prediction.h"
#include "sim/rl/rl_work.h"
#include "sim/search/plan_pattern.h"

namespace stepcast {

struct RlChoice {
  RlScenario scenario;
  RlWork work;
  Seconds step_time;  ///< the expected step time
};

struct RlSearchOptions {
  std::size_t plans = 6;       ///< how many plans of the trainer are simulated
  bool is_exhaustive = false;  ///< All plans are simulated instead.
  double headroom = 0;         ///< the share of a GPU's memory to leave free
  bool keeps_engine_tp = false;
  PlanPattern pattern = {};  ///< Only the trainer's plans with these degrees are tried.
};

/// Simulates plans of the trainer that fit, those with the least model parallelism first, and
/// returns the best choice for each, the fastest first. Every choice leaves kRlMemoryRisk free in
/// all phases, so the result is empty if none can.
std::vector<RlChoice> search_rl(const RlScenario& question, const RlSearchOptions& options = {});

/// Returns the index of the simplest of the choices that are about as fast as the first.
std::size_t recommended_choice(const std::vector<RlChoice>& choices);

/// Returns the overrides that give the question the settings of `chosen`.
std::vector<std::string> changes_to(const RlScenario& chosen);

/// Returns the report on `best`, the scenario of the recommended choice, with a table of all
/// choices. It includes the chart "phases".
Document rl_search_document(const RlScenario& question, const std::vector<RlChoice>& choices,
                            const RlScenario& best, const RlPrediction& prediction, Detail detail);

}  // namespace stepcast
