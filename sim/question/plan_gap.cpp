#include "sim/question/plan_gap.h"

#include <algorithm>
#include <utility>

#include "sim/apps/choose/search/search.h"
#include "sim/apps/choose/search/training_changes.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/question/default_plan.h"
#include "sim/report/answer_parts.h"

namespace stepcast {
namespace {

std::optional<PlanGap> gap_to(std::optional<Recommendation> faster, const Scenario& scenario,
                              const Report& own, Seconds step, double least_gain) {
  if (!faster) return std::nullopt;
  const double speedup = step / faster->expected_step_time;
  if (speedup < 1 + least_gain) return std::nullopt;
  std::vector<std::string> changes =
      settings_between(scenario, with_found_plan(scenario, faster->plan));
  // A plan's summary omits disabled and minor options, but they can be the only difference.
  if (faster->summary == own.facts->plan_summary && faster->economies.empty())
    faster->summary += " and" + set_options(changes);
  else if (own.regime.recompute > 0 && faster->plan.recompute == Recompute::kNone)
    faster->summary += ", recompute none";
  return PlanGap{std::move(*faster), speedup, std::move(changes)};
}

}  // namespace

std::optional<PlanGap> find_plan_gap(const ScenarioSource& source, const Library& library,
                                     const Report& usual, std::vector<Economy> economies) {
  if (!source.has_usual_plan || usual.fit == Fit::kDoesNotFit) return std::nullopt;
  const Scenario question = without_plan(source).load_open(library).scenario;
  return gap_to(quick_recommendation(question, std::move(economies)), source.load(library), usual,
                usual.expected_step_time, kSearchMargin);
}

std::optional<PlanGap> find_plan_gap(const Scenario& run, const Report& own, Seconds measured) {
  Scenario question = run;
  question.published = {};
  const Seconds step = std::min(own.expected_step_time, measured);
  const Seconds simulated = step * (own.step_time / own.expected_step_time);
  return gap_to(recommendation_below(question, simulated / (1 + kSearchMargin)), run, own, step,
                2 * kSearchMargin);
}

std::string plan_gap_text(const PlanGap& gap) {
  const Recommendation& faster = gap.faster;
  return printed("%.2f times as fast (", gap.speedup) + to_text(faster.expected_step_time) +
         ") with " + faster.summary +
         (faster.economies.empty() ? "" : " and" + set_options(faster.economies)) +
         (faster.risk < kSafeChance ? "" : " (" + chance_text(faster.risk) + " of memory)");
}

Figures plan_gap_figures(const PlanGap& gap) {
  std::vector<std::string> settings = gap.faster.economies;
  settings.push_back(plan_setting(gap.faster.plan));
  return {{"speedup", gap.speedup},
          {"expected_step_time_s", gap.faster.expected_step_time},
          {"summary", gap.faster.summary},
          {"settings", settings}};
}

}  // namespace stepcast
