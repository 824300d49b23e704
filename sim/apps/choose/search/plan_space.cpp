// Enumerates the pipeline schedules, stage layouts and on/off options within one plan family. A
// family is a set of plans with the same per-layer settings, such as tp, cp and ep.
// plan_families.cpp enumerates the families themselves.
#include "sim/apps/choose/search/plan_space.h"

#include <algorithm>
#include <numeric>
#include <utility>
#include <vector>

#include "sim/apps/choose/search/balanced_layout.h"
#include "sim/apps/choose/search/bounds/stage_speeds.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/lowering/pipeline/host_in_step.h"
#include "sim/model/parts.h"
#include "sim/plan/expert_grid.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/rules/divisors.h"
#include "sim/plan/rules/feasibility.h"
#include "sim/plan/rules/replica_rules.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/scenario/rank_placement.h"

namespace stepcast {
namespace {

/// Returns the numbers of virtual stages per pipeline rank that the search should try, excluding 1.
/// `slots` is the number of layers per rank if the layers are split evenly, and its divisors are
/// candidates. `uneven_slots` is the number of layers per rank in an uneven split, or 0. It adds
/// the candidate ceil(uneven_slots / L) for each possible limit of L layers per virtual stage.
std::vector<std::int64_t> chunk_counts(std::int64_t slots, std::int64_t uneven_slots) {
  std::vector<std::int64_t> counts = divisors(std::max<std::int64_t>(slots, 1));
  for (std::int64_t longest = 1; longest < uneven_slots; ++longest)
    counts.push_back((uneven_slots + longest - 1) / longest);
  std::ranges::sort(counts);
  counts.erase(std::unique(counts.begin(), counts.end()), counts.end());
  std::erase(counts, 1);
  return counts;
}

/// Returns `plan` with the pipeline schedule and stage layout copied from the plan `pipeline`.
Plan with_pipeline(Plan plan, const Plan& pipeline) {
  plan.schedule = pipeline.schedule;
  plan.virtual_stages = pipeline.virtual_stages;
  plan.stages = pipeline.stages;
  plan.stage_balance = pipeline.stage_balance;
  return plan;
}

using Switch = void (*)(Plan&);

/// Each function changes one minor option of a plan. The changes most likely to help come first.
constexpr Switch kSwitches[] = {
    [](Plan& plan) {
      plan.replicas.reshard_after_forward = plan.replicas.reshard_root =
          !plan.replicas.reshard_after_forward;
    },
    [](Plan& plan) { plan.replicas.reshard_root ^= true; },
    [](Plan& plan) {
      if (plan.recompute == Recompute::kBlock && plan.recompute_detail.layers > 1)
        --plan.recompute_detail.layers;
    },
    [](Plan& plan) { plan.experts.shared_overlap ^= true; },
    [](Plan& plan) { plan.replicas.overlap_param_gather ^= true; },
};
/// Functions that turn off the options that a search enables by default: ZeRO-1, overlap of
/// data-parallel communication, and sequence parallelism. They are not needed with `every_switch`,
/// which enumerates all values of these options.
constexpr Switch kPresetSwitches[] = {
    [](Plan& plan) { plan.zero_stage -= plan.zero_stage == 1 ? 1 : 0; },
    [](Plan& plan) { plan.overlap_grad_reduce = plan.replicas.overlap_param_gather = false; },
    [](Plan& plan) {
      plan.sequence_parallel = false;
      plan.tp_overlap.reset();
    },
};

}  // namespace

Plan canonical(Plan plan, const Scenario& scenario) {
  if (plan.dp * plan.cp == 1 && ExpertGrid(plan).copies <= 1) {
    // ZeRO has no effect with one replica. Keep it if the plan offloads, because frameworks require
    // ZeRO for offloading even on one GPU.
    if (plan.replicas.offload == Offload::kNone) plan.zero_stage = 0;
    plan.overlap_grad_reduce = false;
  }
  if (plan.zero_stage == 1 && scenario.traits.zero_by_tensor) plan.overlap_grad_reduce = false;
  if (plan.replicas.shard_group == plan.dp * plan.cp) plan.replicas.shard_group = 0;
  if (scenario.traits.zero_by_tensor) plan.replicas.overlap_param_gather = false;
  for (const FieldRow<Plan>& row : plan_fields()) reset_idle(row, plan);
  const Schedule& schedule = schedule_properties(plan.schedule);
  // With one microbatch, running all forward passes first is the same as 1F1B.
  const bool is_1f1b = schedule.forward_passes_first && !schedule.splits_backward &&
                       microbatches(plan, scenario.training) == 1;
  if (schedule.chunks == 1 && (plan.pp == 1 || is_1f1b))
    plan.schedule = kDefaultSchedule;
  else if (!schedule.same_with_two_microbatches.empty() &&
           microbatches(plan, scenario.training) <= 2 &&
           !host_keeps_in_step(scenario.model, plan, scenario.training, scenario.traits))
    plan.schedule = schedule.same_with_two_microbatches;
  return plan;
}

bool matches(const PlanPattern& pattern, const Plan& plan, const Scenario& scenario) {
  if (pattern.fields.empty()) return true;
  const Plan wanted = pattern.applied_to(plan);
  return wanted.world_size() == plan.world_size() && same_plan(canonical(wanted, scenario), plan);
}

const std::shared_ptr<const StagePlan>& PlanSpace::layout_of(std::int64_t chunks) const {
  const auto [at, is_new] = layouts_.try_emplace(chunks);
  if (is_new)
    at->second = balanced_layout(for_any_stages(scenario_.plan.stages), scenario_.model.num_layers,
                                 head_in_layers_, chunks);
  return at->second;
}

std::vector<Plan> PlanSpace::pipelines(Plan plan) const {
  plan.virtual_stages = 1;
  plan.schedule = kDefaultSchedule;
  if (plan.pp == 1) return {plan};
  const std::int64_t layers = scenario_.model.num_layers;
  const bool is_uneven = axes_.refinements && is_layer_stack(scenario_.model);
  const bool spares = scenario_.traits.stage_balance == StageBalance::kEndsMinusOne;
  const std::vector<std::int64_t> chunked =
      chunk_counts((layers + (spares ? 2 : 0)) / plan.pp,
                   is_uneven ? (layers + head_in_layers_ + plan.pp - 1) / plan.pp : 0);
  std::vector<Plan> plans;
  const auto add = [&](const Plan& candidate) {
    if (check_schedule(scenario_.model, candidate, scenario_.training, scenario_.traits).empty())
      plans.push_back(candidate);
  };
  const StageSpeeds of_stages = stage_speeds(scenario_.topology, plan);
  std::vector<std::vector<double>> speeds;
  if (!std::ranges::all_of(of_stages.likely,
                           [&](double speed) { return speed == of_stages.likely[0]; }))
    speeds = {of_stages.likely, of_stages.by_flops, of_stages.by_bandwidth};
  const auto add_schedule = [&](std::string_view name) {
    plan.schedule = name;
    for (const std::int64_t chunks : takes_chunks(name) ? chunked : std::vector<std::int64_t>{1}) {
      plan.virtual_stages = chunks;
      add(plan);
      if (!is_uneven) continue;
      Plan uneven = plan;
      uneven.stage_balance.reset();
      uneven.stages = layout_of(plan.pp * chunks);
      if (uneven.stages) add(uneven);
      for (const std::vector<double>& estimate : speeds) {
        uneven.stages = layout_by_speed(for_any_stages(scenario_.plan.stages), layers,
                                        head_in_layers_, plan.pp * chunks, estimate);
        if (uneven.stages && std::ranges::none_of(plans, [&](const Plan& known) {
              return to_text(known) == to_text(uneven);
            }))
          add(uneven);
      }
    }
  };
  add_schedule(kDefaultSchedule);
  for (const Schedule& schedule : schedule_table())
    if (schedule.name != kDefaultSchedule && (axes_.split_backward || !schedule.splits_backward))
      add_schedule(schedule.name);
  return plans;
}

std::vector<Plan> PlanSpace::switch_settings(const Plan& plan) const {
  std::vector<Plan> settings;
  const auto add = [&](bool splits, std::int64_t zero, bool overlaps, bool gathers) {
    Plan setting = plan;
    setting.sequence_parallel = splits;
    if (!splits && setting.tp_overlap > TensorOverlap::kBulk) return;
    setting.zero_stage = zero;
    setting.overlap_grad_reduce = overlaps;
    // Megatron-LM overlaps ZeRO-1's all-gather only together with the reduction.
    const bool may_inherit = overlaps || zero > 1 || !axes_.refinements;
    setting.replicas.overlap_param_gather =
        gathers || (may_inherit && plan.replicas.overlap_param_gather);
    drop_what_does_not_apply(setting, scenario_.traits);
    if (setting.replicas.shard_group == plan.replicas.shard_group)
      settings.push_back(std::move(setting));
  };
  for (const bool splits : {true, false}) {
    if (plan.zero_stage > 1) {
      add(splits, plan.zero_stage, false, false);
      continue;
    }
    if (!axes_.every_switch) add(splits, 1, true, true);
    for (const std::int64_t zero : {1, 0})
      for (const bool overlaps : {true, false}) add(splits, zero, overlaps, false);
  }
  return settings;
}

bool PlanSpace::is_feasible(const Plan& plan) const {
  return check_plan(scenario_.model, layers_, plan, scenario_.training, scenario_.topology,
                    scenario_.num_gpus, scenario_.traits)
      .empty();
}

/// Returns whether `plan` represents its equivalent plans, and matches the partial plan.
bool PlanSpace::is_listed(const Plan& plan) const {
  return same_plan(canonical(plan, scenario_), plan) && matches(pattern_, plan, scenario_);
}

bool PlanSpace::is_member(const Plan& plan) const {
  Plan checked = plan;
  if (plan.recompute == Recompute::kToFit) checked.recompute = Recompute::kBlock;
  // Check the framework's rules first: they are much cheaper than check_plan(), which these
  // parallel degrees have already passed.
  return reasons_not_to_run(axes_.framework, scenario_, checked).empty() && is_feasible(checked) &&
         is_listed(plan);
}

void PlanSpace::visit_grid(const Plan& plan, const Visit& visit,
                           const PlanTest& is_too_large) const {
  // Each combination of options is first checked with the simplest pipeline, so that parallel
  // degrees that cannot run are rejected cheaply.
  const auto [known, is_new] =
      pipelines_.try_emplace({plan.pp, microbatches(plan, scenario_.training)});
  if (is_new) known->second = pipelines(plan);
  const std::vector<Plan>& simple = known->second;
  if (simple.empty()) return;
  const bool tries_all = axes_.every_switch || pins("sequence_parallel") || pins("zero_stage") ||
                         pins("overlap_grad_reduce");
  const bool tries_ep_overlap = axes_.refinements && plan.experts.ranks > 1;
  for (const Plan& setting : switch_settings(with_pipeline(plan, simple.front()))) {
    Plan probe = setting;
    probe.experts.overlap = false;
    if (probe.recompute == Recompute::kToFit) probe.recompute = Recompute::kBlock;
    if (!same_plan(canonical(probe, scenario_), probe) ||
        !reasons_not_to_run(axes_.framework, scenario_, probe).empty() || !is_feasible(probe))
      continue;
    for (const bool overlaps : {false, true}) {
      if (!tries_ep_overlap && overlaps != plan.experts.overlap) continue;
      for (const Plan& pipeline : simple) {
        if (overlaps && plan.pp > 1 && !schedule_properties(pipeline.schedule).pairs_passes)
          continue;
        Plan member = with_pipeline(setting, pipeline);
        member.experts.overlap = overlaps;
        if (is_too_large && is_too_large(member) ? is_listed(member) : is_member(member))
          visit(member);
      }
    }
    if (!tries_all) return;
  }
}

void PlanSpace::for_each_plan(const PlanFamily& family, const Visit& visit,
                              const PlanTest& is_too_large) const {
  std::optional<Plan> shared = layer_plan(family);
  if (!shared) return;
  Plan& plan = *shared;
  const std::int64_t gpus = scenario_.num_gpus;
  if (gpus % (plan.tp * plan.cp) != 0) return;
  // The framework's rules would reject each of these plans, but there are many.
  const bool has_only_replicas = is_data_parallel_only(axes_.framework);
  for (const std::int64_t pp : divisors(has_only_replicas ? 1 : gpus / plan.tp / plan.cp)) {
    plan.pp = pp;
    plan.dp = gpus / plan.tp / plan.cp / pp;
    const std::int64_t copies = plan.dp * plan.cp, group = plan.replicas.shard_group;
    const bool is_wanted =
        (!pins("pp") || pp == pattern_.values.pp) && (!pins("dp") || plan.dp == pattern_.values.dp);
    if (!is_wanted || pp > scenario_.model.num_layers || !batch_divides(plan, scenario_.training) ||
        (group > 0 && (group >= copies || copies % group != 0)) ||
        copies * plan.tp % plan.experts.ranks != 0)
      continue;
    // With one replica, only experts can be sharded, for which a reduced search tries only ZeRO-1.
    if (copies == 1 && plan.zero_stage > 1 && plan.replicas.offload == Offload::kNone &&
        !axes_.every_switch && !pins("zero_stage"))
      continue;
    if (plan.experts.dispatcher == ExpertPlan::Dispatcher::kByNode)
      plan.experts.node_gpus = gpus_per_node(scenario_, plan);
    visit_grid(plan, visit, is_too_large);
  }
}

std::vector<Plan> PlanSpace::with_one_switch_changed(const Plan& plan) const {
  std::vector<Plan> plans;
  const auto add = [&](Switch turn) {
    Plan changed = plan;
    turn(changed);
    changed = canonical(std::move(changed), scenario_);
    if (to_text(changed) != to_text(plan) && is_member(changed))
      plans.push_back(std::move(changed));
  };
  if (axes_.refinements) std::ranges::for_each(kSwitches, add);
  if (!axes_.every_switch) std::ranges::for_each(kPresetSwitches, add);
  return plans;
}

std::vector<Plan> PlanSpace::with_one_option_off(const Plan& plan) const {
  if (!axes_.refinements) return {};
  std::vector<Plan> plans(2, plan);
  plans[0].tp_overlap.reset();
  ExpertPlan& experts = plans[1].experts;
  experts.dispatcher = ExpertPlan::Dispatcher::kAllToAll;
  experts.node_gpus = 0;
  experts.fp8_dispatch = false;
  std::erase_if(plans,
                [&](const Plan& other) { return same_plan(other, plan) || !is_member(other); });
  return plans;
}

std::optional<Plan> PlanSpace::resized(Plan plan) const {
  const std::int64_t batch = scenario_.training.global_batch_size;
  plan.dp = scenario_.num_gpus / (plan.tp * plan.cp * plan.pp);
  if (plan.world_size() != scenario_.num_gpus || batch % plan.dp != 0) return std::nullopt;
  plan.micro_batch_size = std::gcd(plan.micro_batch_size, batch / plan.dp);
  if (plan.replicas.shard_group > plan.dp * plan.cp) plan.replicas.shard_group = 0;
  if (plan.dp * plan.cp * plan.tp % plan.experts.ranks != 0) return std::nullopt;
  if (plan.experts.dispatcher == ExpertPlan::Dispatcher::kByNode)
    plan.experts.node_gpus = gpus_per_node(scenario_, plan);
  plan = canonical(std::move(plan), scenario_);
  if (!is_feasible(plan) || !is_member(plan)) return std::nullopt;
  return plan;
}

void for_each_plan(const Scenario& scenario, const PlanPattern& pattern,
                   const OptionalSearchAxes& techniques,
                   const std::function<void(const Plan&)>& visit) {
  const PlanSpace space(scenario, pattern, techniques);
  PlanFamily family{};
  do space.for_each_plan(family, visit);
  while (space.next(family));
}

}  // namespace stepcast
