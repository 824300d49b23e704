#include "sim/search/plan_space.h"

#include <algorithm>
#include <numeric>
#include <utility>
#include <vector>

#include "sim/lowering/pipeline/host_in_step.h"
#include "sim/lowering/pipeline/schedules.h"
#include "sim/plan/expert_grid.h"
#include "sim/plan/rules/compatibility.h"
#include "sim/plan/rules/divisors.h"
#include "sim/plan/rules/expert_rules.h"
#include "sim/plan/rules/feasibility.h"
#include "sim/plan/rules/replica_rules.h"
#include "sim/plan/stage_plan.h"
#include "sim/scenario/rank_placement.h"

namespace stepcast {
namespace {

class Visitor {
 public:
  Visitor(const Scenario& scenario, const PlanPattern& pattern,
          const OptionalSearchAxes& techniques, const std::function<void(const Plan&)>& visit)
      : scenario_(scenario),
        pattern_(pattern),
        techniques_(techniques),
        visit_(visit),
        plan_(scenario.plan) {
    plan_.says_recompute = true;
    plan_.stages = for_any_stages(scenario.plan.stages);
  }

  void all_grids() {
    const std::int64_t gpus = scenario_.num_gpus;
    for (const std::int64_t tp : divisors(gpus)) {
      if (scenario_.model.num_heads % tp != 0) continue;
      for (const std::int64_t cp : divisors(techniques_.context_parallel ? gpus / tp : 1))
        for (const std::int64_t pp : divisors(gpus / tp / cp)) {
          plan_.tp = tp;
          plan_.tp_overlap = tp > 1 ? scenario_.plan.tp_overlap : std::nullopt;
          plan_.cp = cp;
          plan_.pp = pp;
          plan_.dp = gpus / tp / cp / pp;
          if (pp > scenario_.model.num_layers) continue;
          for (const ExpertPlan& experts : expert_plans()) {
            plan_.experts = experts;
            gpus_per_node_ = gpus_per_node(scenario_, plan_);
            if (experts.dispatcher == ExpertPlan::Dispatcher::kByNode)
              plan_.experts.node_gpus = gpus_per_node_;
            if (!allows_grid()) continue;
            for (const std::int64_t group : shard_groups()) {
              shard_group_ = group;
              all_exchanges();
            }
          }
        }
    }
  }

 private:
  /// Experts on as many ranks of a stage as divide them, each as the other weights of a layer or
  /// whole.
  std::vector<ExpertPlan> expert_plans() const {
    if (!scenario_.model.experts.are_used()) return {{}};
    std::vector<ExpertPlan> plans;
    const std::int64_t stage = plan_.tp * plan_.cp * plan_.dp;
    for (const std::int64_t tensor_ranks : {0, 1}) {
      if (tensor_ranks == 1 && plan_.tp == 1) break;  // the same
      const std::int64_t free = tensor_ranks == 1 ? stage : stage / plan_.tp;
      for (const std::int64_t ranks : divisors(std::gcd(free, scenario_.model.experts.count))) {
        ExpertPlan plan = scenario_.plan.experts;
        plan.ranks = ranks;
        plan.tensor_ranks = tensor_ranks;
        plan.shared_overlap &= ranks > 1;
        plan.overlap &= ranks > 1;
        plans.push_back(plan);
      }
    }
    return plans;
  }

  /// Weights are shared out among all ranks that train them, as the scenario says, or within nodes.
  std::vector<std::int64_t> shard_groups() const {
    std::vector<std::int64_t> groups = {0};
    const std::int64_t copies = plan_.dp * plan_.cp;
    const auto add = [&](std::int64_t group) {
      if (group > 1 && group < copies && copies % group == 0 && group % plan_.cp == 0 &&
          std::ranges::find(groups, group) == groups.end())
        groups.push_back(group);
    };
    add(scenario_.plan.replicas.shard_group);
    if (techniques_.shared_gradients) add(gpus_per_node_ / plan_.tp);
    return groups;
  }

  /// Leaves out early what the pattern does not want.
  bool allows_grid() const {
    for (const FieldRow<Plan>* const row : pattern_.fields)
      if (const std::string_view key = row->spec.key;
          (key == "tp" || key == "cp" || key == "pp" || key == "dp" || key == "ep") &&
          !same_value(*row, pattern_.values, plan_))
        return false;
    return true;
  }

  /// Two levels are tried where the scenario has them: how many heads they share out is its word.
  void all_exchanges() {
    const Plan& own = scenario_.plan;
    plan_.cp_exchange = ContextExchange::kAllGather;
    plan_.cp_heads = 1;
    all_batches();
    if (plan_.cp == 1) return;
    for (const ContextExchange exchange : {ContextExchange::kRing, ContextExchange::kUlysses}) {
      plan_.cp_exchange = exchange;
      all_batches();
    }
    if (own.cp_exchange != ContextExchange::kTwoLevel) return;
    plan_.cp_exchange = own.cp_exchange;
    plan_.cp_heads = own.cp_heads;
    all_batches();
  }

  void all_batches() {
    const std::int64_t batch = scenario_.training.global_batch_size;
    if (batch % plan_.dp != 0) return;
    for (const std::int64_t size : divisors(batch / plan_.dp)) {
      plan_.micro_batch_size = size;
      all_schedules();
    }
  }

  void all_schedules() {
    plan_.virtual_stages = 1;
    plan_.schedule = "one_f_one_b";
    all_ways_to_split_sequences();
    if (plan_.pp == 1) return;
    for (const Schedule& schedule : schedule_table()) {
      if (schedule.name == "one_f_one_b") continue;
      if (schedule.splits_backward && !techniques_.split_backward) continue;
      plan_.schedule = schedule.name;
      plan_.virtual_stages = 1;
      if (!takes_chunks(schedule.name)) {
        all_ways_to_split_sequences();
        continue;
      }
      for (const std::int64_t chunks : chunk_counts()) {
        plan_.virtual_stages = chunks;
        all_ways_to_split_sequences();
      }
    }
  }

  std::vector<std::int64_t> chunk_counts() const {
    const bool spares = scenario_.traits.stage_balance == StageBalance::kEndsMinusOne;
    const std::int64_t layers = scenario_.model.num_layers + (spares ? 2 : 0);
    std::vector<std::int64_t> counts = divisors(std::max<std::int64_t>(layers / plan_.pp, 1));
    std::erase(counts, 1);
    return counts;
  }

  void all_ways_to_split_sequences() {
    for (const bool splits : {false, true}) {
      plan_.sequence_parallel = splits;
      plan_.zero_stage = 0;
      plan_.overlap_grad_reduce = false;
      plan_.recompute = Recompute::kNone;
      plan_.replicas = {};
      if (can_run()) all_ways_to_keep();
    }
  }

  bool can_run() const {
    return check_plan(scenario_.model, plan_, scenario_.training, scenario_.topology,
                      scenario_.num_gpus, scenario_.traits)
        .empty();
  }

  void all_ways_to_keep() {
    std::vector<RecomputeChoice> choices = {
        {Recompute::kNone}, {Recompute::kSelective}, {Recompute::kFull}};
    const Plan& own = scenario_.plan;  // may recompute some modules or layers
    if (own.recompute > Recompute::kFull) choices.push_back({own.recompute, own.recompute_detail});
    for (const RecomputeChoice& choice : choices) {
      plan_.recompute = choice.recompute;
      plan_.recompute_detail = choice.detail;
      for (const std::int64_t zero : {0, 1, 2, 3})
        for (const bool overlaps : {false, true}) {
          if (zero > 1 && (overlaps || !techniques_.shared_gradients)) continue;
          if (zero > 1 && ExpertGrid(plan_).is_own) continue;
          plan_.zero_stage = zero;
          plan_.overlap_grad_reduce = overlaps;
          plan_.replicas = scenario_.plan.replicas;
          plan_.replicas.shard_group = shard_group_;
          drop_what_does_not_apply(plan_, scenario_.traits);
          if (plan_.replicas.shard_group != shard_group_) continue;
          if (shard_group_ > 0 &&
              !check_experts(scenario_.model, plan_, scenario_.training).empty())
            continue;
          if (same_plan(canonical(plan_, scenario_), plan_) &&
              matches(pattern_, plan_, scenario_) &&
              check_compatibility(scenario_.model, plan_, scenario_.training, scenario_.traits)
                  .empty())
            visit_(plan_);
        }
    }
  }

  const Scenario& scenario_;
  const PlanPattern& pattern_;
  const OptionalSearchAxes& techniques_;
  const std::function<void(const Plan&)>& visit_;
  Plan plan_;
  std::int64_t gpus_per_node_ = 1;  // of the grid that is visited
  std::int64_t shard_group_ = 0;
};

}  // namespace

void OptionalSearchAxes::add(const Plan& plan) {
  context_parallel |= plan.cp > 1;
  shared_gradients |= plan.zero_stage > 1;
  split_backward |= find_schedule(plan).splits_backward;
}

Plan canonical(Plan plan, const Scenario& scenario) {
  if (plan.tp == 1) plan.sequence_parallel = false;
  if (plan.tp == 1) plan.tp_overlap.reset();
  if (plan.experts.tensor_ranks == plan.tp) plan.experts.tensor_ranks = 0;
  if (plan.cp == 1) plan.cp_exchange = ContextExchange::kAllGather;
  if (plan.cp_exchange != ContextExchange::kTwoLevel) plan.cp_heads = 1;
  if (plan.dp * plan.cp == 1) {
    plan.zero_stage = 0;
    plan.overlap_grad_reduce = false;
  }
  if (plan.zero_stage == 1 && scenario.traits.zero_by_tensor) plan.overlap_grad_reduce = false;
  if (plan.replicas.shard_group == plan.dp * plan.cp) plan.replicas.shard_group = 0;
  drop_what_does_not_apply(plan, scenario.traits);
  const bool plain = plan.schedule == "gpipe" && microbatches(plan, scenario.training) == 1;
  if ((plan.pp == 1 && !takes_chunks(plan.schedule)) || plain) plan.schedule = "one_f_one_b";
  // Two microbatches are too few for a longer warm-up.
  if (plan.schedule == "zb_h2" && microbatches(plan, scenario.training) <= 2 &&
      !host_keeps_in_step(scenario.model, plan, scenario.traits))
    plan.schedule = "zb_h1";
  return plan;
}

bool matches(const PlanPattern& pattern, const Plan& plan, const Scenario& scenario) {
  if (pattern.fields.empty()) return true;
  const Plan wanted = pattern.applied_to(plan);
  return wanted.world_size() == plan.world_size() && same_plan(canonical(wanted, scenario), plan);
}

std::vector<std::string_view> fields_not_searched(const Scenario& scenario) {
  std::vector<std::string_view> fields;
  for (const FieldRow<Plan>& row : plan_fields())
    if (!row.spec.searched &&
        (row.spec.topic != kExpertFields || scenario.model.experts.are_used()))
      fields.push_back(row.spec.key);
  return fields;
}

void for_each_plan(const Scenario& scenario, const PlanPattern& pattern,
                   const OptionalSearchAxes& techniques,
                   const std::function<void(const Plan&)>& visit) {
  Visitor(scenario, pattern, techniques, visit).all_grids();
}

}  // namespace stepcast
