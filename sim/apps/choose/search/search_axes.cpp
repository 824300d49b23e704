#include "sim/apps/choose/search/search_axes.h"

#include <algorithm>

#include "sim/frameworks/framework_rules.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {
namespace {

/// The plan fields that a search varies only if OptionalSearchAxes::refinements is set. The list
/// includes fields such as first_stage_layers, which the search overrides by choosing a
/// pipeline_layout.
constexpr std::string_view kRefinedFields[] = {
    "dispatcher",         "ep_overlap",        "shared_expert_overlap", "pipeline_layout",
    "first_stage_layers", "last_stage_layers", "embedding_as_layer",    "loss_as_layer",
    "stage_balance",      "tp_overlap",        "overlap_param_gather",  "reshard_after_forward",
    "reshard_root"};

}  // namespace

OptionalSearchAxes OptionalSearchAxes::of(const Scenario& scenario) {
  const Software& software = scenario.software;
  OptionalSearchAxes axes = none();
  if (software.framework != Framework::kAny)
    axes = {.refinements = true, .every_switch = false, .framework = software.framework};
  axes.varies_offload = is_data_parallel_only(software.framework);
  // The Trainer's context parallelism has no measured pair of runs and multiplies the number of
  // plans, so the search enables it only if no other plan fits in memory.
  axes.context_parallel &= software.framework != Framework::kAccelerate;
  axes.shared_gradients |= software.memory_options.contains(MemoryOption::kFsdp);
  axes.add(scenario.plan);
  return axes;
}

void OptionalSearchAxes::add(const Plan& plan) {
  context_parallel |= plan.cp > 1;
  shared_gradients |= plan.zero_stage > 1;
  split_backward |= find_schedule(plan).splits_backward;
}

bool can_offload_optimizer(const Scenario& scenario, const OptionalSearchAxes& axes) {
  return axes.refinements && !axes.varies_offload &&
         scenario.topology.node.host_memory > Bytes(0) &&
         scenario.software.memory_options.contains(MemoryOption::kOptimizerOffload);
}

std::vector<std::string_view> fields_not_searched(const Scenario& scenario,
                                                  const OptionalSearchAxes& axes) {
  std::vector<std::string_view> fields;
  // The search chooses the pipeline, and so drops the settings that depend on its stages.
  const Plan& own = scenario.plan;
  Plan kept = own;
  kept.stages = for_any_stages(own.stages);
  for (const FieldRow<Plan>& row : plan_fields()) {
    const bool is_dropped =
        row.write ? row.write(kept) != row.write(own) : row.get(kept) != row.get(own);
    const bool is_varied = row.spec.searched || is_dropped ||
                           (axes.refinements && std::ranges::count(kRefinedFields, row.spec.key)) ||
                           (axes.varies_offload && row.spec.key.starts_with("offload"));
    if (!is_varied && (row.spec.topic != kExpertFields || scenario.model.experts.are_used()))
      fields.push_back(row.spec.key);
  }
  return fields;
}

}  // namespace stepcast
