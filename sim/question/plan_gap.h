// Computes how much faster the best plan of a search is than a framework's default plan, or than
// that of a measured run.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/apps/choose/search/simple_plans.h"
#include "sim/base/answer/figures.h"
#include "sim/predict/result/step_report.h"
#include "sim/question/question.h"

namespace stepcast {

struct PlanGap {
  Recommendation faster;
  double speedup = 1;  ///< expected step time of the default plan / expected step time of `faster`
  std::vector<std::string> changes;  ///< the --set arguments that lead to the plan of `faster`
};

/// Runs a short plan search and compares its result with `usual`, the report for the default plan
/// of `source`. The search may apply the memory-saving options in `economies`. Returns nullopt if
/// `source` does not use the default plan, if that plan does not fit in memory, or if the gain is
/// below kSearchMargin.
std::optional<PlanGap> find_plan_gap(const ScenarioSource& source, const Library& library,
                                     const Report& usual, std::vector<Economy> economies);

/// Like the overload above, for the scenario of a run and its prediction `own`. The plan must be at
/// least twice kSearchMargin faster than both that prediction and the `measured` step.
std::optional<PlanGap> find_plan_gap(const Scenario& run, const Report& own, Seconds measured);

/// Describes the faster plan, such as "1.43 times as fast (992 ms) with microbatch 4".
std::string plan_gap_text(const PlanGap& gap);

Figures plan_gap_figures(const PlanGap& gap);

}  // namespace stepcast
