// Searches the settings of an RL step that affect speed but not learning: the generation engines'
// TP size and gpu_memory_utilization, offloading, the tokens per microbatch, the trainer's plan and
// the number of dedicated generation GPUs.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "sim/apps/choose/offers/compare_offers.h"
#include "sim/apps/choose/search/plan_pattern.h"
#include "sim/apps/rl/rl/rl_prediction.h"
#include "sim/apps/rl/rl/rl_work.h"
#include "sim/base/answer/figures.h"
#include "sim/base/document/document.h"

namespace stepcast {

struct RlChoice {
  RlScenario scenario;
  RlWork work;
  Seconds step_time;  ///< the expected step time
};

struct RlSearchOptions {
  std::size_t plans = 6;  ///< how many plans of the trainer are simulated
  /// If true, all trainer plans are simulated, regardless of the limit `plans`.
  bool is_exhaustive = false;
  double headroom = 0;  ///< the fraction of GPU memory to leave free
  bool keeps_engine_tp = false;
  PlanPattern pattern = {};  ///< restricts the trainer's plans to these parallel sizes
};

/// Simulates the trainer's parallelism plans that fit in memory, starting with the least model
/// parallelism. Returns one RlChoice per plan, sorted fastest first. Each choice has the best
/// values of the other settings, such as the tokens per microbatch. A choice must leave
/// kRlMemoryRisk bytes free in every phase. The result is empty if no plan does.
std::vector<RlChoice> search_rl(const RlScenario& question, const RlSearchOptions& options = {});

/// Returns the index of the recommended choice. Choices whose step time exceeds the best by at most
/// the fraction kEqualWithin count as equally fast, and the one with the simplest parallelism plan
/// wins. `choices` must be sorted fastest first.
std::size_t recommended_choice(const std::vector<RlChoice>& choices);

/// Returns the overrides that apply the settings of the search result `chosen` to the original
/// scenario.
std::vector<std::string> changes_to(const RlScenario& chosen);

/// Returns the report on `best`, the scenario of the recommended choice, with a table of all
/// choices. It includes the chart "phases".
Document rl_search_document(const RlScenario& question, const std::vector<RlChoice>& choices,
                            const RlScenario& best, const RlPrediction& prediction, Detail detail);

/// Returns the figures "choices" and "chosen", the index of the recommended one.
Figures rl_search_figures(const std::vector<RlChoice>& choices);

// Chooses the cluster and the number of GPUs for an RL run.

/// Compares GPU rental offers for an RL scenario, as compare_offers() does for ordinary training.
/// For each offer, it doubles the GPU count as long as the result improves.
OfferComparison compare_rl_offers(const OfferQuestion& question, const RlSearchOptions& options,
                                  const Library& library);

}  // namespace stepcast
