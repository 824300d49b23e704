#include "sim/question/plan_gap.h"

#include <utility>

#include "sim/apps/choose/search/search.h"
#include "sim/apps/choose/search/training_changes.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/question/default_plan.h"

namespace stepcast {

std::optional<PlanGap> find_plan_gap(const ScenarioSource& source, const Library& library,
                                     const Report& usual, std::vector<Economy> economies) {
  if (!source.has_usual_plan || usual.fit == Fit::kDoesNotFit) return std::nullopt;
  const Scenario question = without_plan(source).load_open(library).scenario;
  std::optional<Recommendation> faster = quick_recommendation(question, std::move(economies));
  if (!faster) return std::nullopt;
  const double speedup = usual.expected_step_time / faster->expected_step_time;
  if (speedup < 1 + kSearchMargin) return std::nullopt;
  // Mention explicitly that recomputation is off. A plan's summary omits disabled options, but this
  // is often the only difference from the default plan.
  if (usual.regime.recompute > 0 && faster->plan.recompute == Recompute::kNone)
    faster->summary += ", recompute none";
  return PlanGap{std::move(*faster), speedup};
}

std::string plan_gap_text(const PlanGap& gap) {
  const Recommendation& faster = gap.faster;
  return printed("%.2f times as fast (", gap.speedup) + to_text(faster.expected_step_time) +
         ") with " + faster.summary +
         (faster.economies.empty() ? "" : " and" + set_options(faster.economies));
}

void write_plan_gap(JsonWriter& json, const PlanGap& gap) {
  json.key("faster_plan");
  json.begin_object();
  json.member("speedup", gap.speedup);
  json.member("expected_step_time_s", gap.faster.expected_step_time.value());
  json.member("summary", gap.faster.summary);
  std::vector<std::string> settings = gap.faster.economies;
  settings.push_back(plan_setting(gap.faster.plan));
  write_economies(json, settings);
  json.end_object();
}

}  // namespace stepcast
