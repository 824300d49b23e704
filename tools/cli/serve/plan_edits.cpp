#include "tools/cli/serve/plan_edits.h"

#include <algorithm>
#include <utility>

#include "sim/frameworks/framework_rules.h"
#include "sim/plan/fields/fields.h"
#include "sim/predict/load/load_scenario.h"

namespace stepcast::cli {
namespace {

std::vector<std::string> idle_fields_of(const Scenario& scenario) {
  const Plan& plan = scenario.plan;
  const bool can_split =
      scenario.num_gpus > 1 && !is_data_parallel_only(scenario.software.framework);
  const bool has_replicas = plan.dp * plan.cp > 1;
  const std::pair<std::string_view, bool> is_useful[] = {
      {"tp", plan.tp > 1 || can_split},
      {"pp", plan.pp > 1 || can_split},
      {"cp", plan.cp > 1 || can_split},
      {"ep", plan.experts.ranks > 1 || (can_split && scenario.model.experts.are_used())},
      {"schedule", plan.pp > 1},
      {"virtual_stages", plan.pp > 1},
      {"zero_stage", has_replicas},
      {"overlap_grad_reduce", has_replicas && plan.zero_stage < 2},
      {"overlap_param_gather", has_replicas}};
  std::vector<std::string> paths;
  for (const FieldRow<Plan>& row : plan_fields())
    if ((row.is_idle && row.is_idle(plan)) ||
        std::ranges::count(is_useful, std::pair(row.spec.key, false)) > 0)
      paths.push_back("plan." + std::string(row.spec.key));
  return paths;
}

}  // namespace

EditedPlan edit_plan(const std::string& file, const std::vector<PlanEdit>& edits,
                     const Library& library) {
  const std::optional<JsonValue> stated = read_json_file(file).root().member("plan");
  if (!stated) return {};  // A scenario captured from a PyTorch script has no plan.
  const Scenario first = load_scenario(file, library);
  std::vector<std::string> changes;
  for (const PlanEdit& edit : edits)
    if (edit.path == "num_gpus" || edit.path.starts_with("training."))
      changes.push_back(edit.path + "=" + edit.value);
  try {
    Scenario edited = load_changed_open_scenario(file, library, changes).scenario;
    RepairedPlan repaired = repair_plan(edited, {edits, stated, objections_to_plan(first)});
    return {std::move(repaired.followed), idle_fields_of(edited), edited.plan.dp};
  } catch (const Error&) {
    // An edit has an invalid value. Return no repairs, and let the prediction report the error.
    return {{}, idle_fields_of(first), first.plan.dp};
  }
}

}  // namespace stepcast::cli
