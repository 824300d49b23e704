#include "sim/apps/choose/search/simple_plans.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <set>
#include <utility>

#include "sim/apps/choose/search/ranking.h"
#include "sim/apps/choose/search/search.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/plan/stage_plan.h"
#include "sim/predict/facts.h"
#include "sim/scenario/rank_placement.h"

namespace stepcast {
namespace {

constexpr double kFairEffort = 0.4;

/// Returns up to three copies of `plan` that differ in expert parallelism (EP): no EP, EP within
/// one node, and EP across all GPUs of a pipeline stage.
std::vector<Plan> with_expert_sizes(Plan plan, const Scenario& question) {
  const Experts& experts = question.model.experts;
  if (!experts.are_used()) return {plan};
  const std::int64_t widest = std::gcd(question.num_gpus / plan.pp, experts.count);
  std::vector<Plan> plans;
  for (const std::int64_t ep :
       std::set<std::int64_t>{1, std::gcd(widest, question.topology.node.gpus), widest}) {
    plan.experts.ranks = ep;
    plan.experts.tensor_ranks = ep > 1 ? 1 : 0;
    plans.push_back(plan);
  }
  return plans;
}

/// Returns variants of the plan `usual` that save memory with tensor, pipeline or expert
/// parallelism, ZeRO-3 or full recomputation. The map's key is the variant's complexity score
/// (complexity_of()), so the simplest variants come first.
std::map<int, std::vector<Plan>> simple_variants(const Scenario& question, const Plan& usual) {
  constexpr std::int64_t kMaxTp = 8, kMaxPp = 16;
  std::map<int, std::vector<Plan>> variants;
  Plan plan = usual;
  plan.micro_batch_size = 1;
  for (plan.tp = 1; plan.tp <= std::min(kMaxTp, question.topology.node.gpus); plan.tp *= 2)
    for (plan.pp = 1; plan.pp <= kMaxPp && question.num_gpus % (plan.tp * plan.pp) == 0;
         plan.pp *= 2)
      for (const std::int64_t zero_stage : std::set<std::int64_t>{usual.zero_stage, 3})
        for (const Recompute recompute : std::set{usual.recompute, Recompute::kFull}) {
          plan.sequence_parallel = plan.tp > 1;
          plan.zero_stage = zero_stage;
          // Disable both overlap options for ZeRO-3, because FSDP overlaps its communication by
          // itself.
          plan.overlap_grad_reduce = usual.overlap_grad_reduce && zero_stage < 3;
          plan.replicas.overlap_param_gather =
              usual.replicas.overlap_param_gather && zero_stage < 3;
          plan.recompute = recompute;
          plan.says_recompute = true;
          for (Plan& variant : with_expert_sizes(plan, question))
            variants[complexity_of(variant)].push_back(std::move(variant));
        }
  return variants;
}

/// Returns whether the weights and the optimizer state alone exceed the memory of all GPUs.
bool needs_offload(const Scenario& question) {
  return workload_facts(question).checkpoint_bytes / static_cast<double>(question.num_gpus) >
         static_cast<double>(memory_of_rank(question, 0).value());
}

/// Returns the plan that a search with `options` recommends. Returns nullopt if no valid plan fits
/// in memory, or if the search does not support the scenario. Sets `*is_final` if more effort
/// cannot change that, because the search has examined every plan. Without
/// SearchOptions::needs_time, only the result's `plan` may be read.
std::optional<Recommendation> first_plan(const Scenario& question, const SearchOptions& options,
                                         bool* is_final = nullptr) {
  try {
    const SearchResult result = search({{.scenario = question, .has_plan = false}}, options);
    if (is_final) *is_final = result.is_exact;
    if (result.unrivaled) return Recommendation{.plan = *result.unrivaled};
    if (result.plans.empty()) return std::nullopt;
    const FoundPlan& best = result.plans.front();
    return Recommendation{best.plan, best.report->facts->plan_summary, result.economies.front(),
                          best.expected_step_time, best.risk};
  } catch (const Error& error) {
    if (error.kind() != ErrorKind::kInfeasible && error.kind() != ErrorKind::kUnsupported) throw;
    return std::nullopt;
  }
}

/// Returns a SearchOptions::effort with which a search takes under a second, or a few seconds for
/// an MoE model. The value is lower for deep models and for variable-length microbatches, because
/// their individual simulations are slow and the effort does not limit a single simulation.
double quick_effort(const Scenario& question) {
  constexpr std::int64_t kDeepModel = 64;
  if (microbatches_differ(question.training)) return least_effort(question) / 4;
  return std::max(least_effort(question), question.model.num_layers > kDeepModel ? 0 : kFairEffort);
}

/// Returns the options for a very short search that only needs to find some plan that fits in
/// memory.
SearchOptions hasty_options(const Scenario& question) {
  SearchOptions options;
  options.within = 0;
  options.top = 1;
  options.effort = 0.02;
  options.techniques = OptionalSearchAxes::of(question);
  options.verifies = false;
  options.caution = Caution::kFull;
  return options;
}

/// Searches for a plan that fits in memory. If none is found, retries with a larger search
/// budget (SearchOptions::effort), up to an effort of 1.
std::optional<Recommendation> first_plan_with_growing_effort(const Scenario& question,
                                                             SearchOptions options) {
  if (needs_offload(question) && !options.techniques.varies_offload) {
    // No plan fits without offload, so start with it.
    if (!can_offload_optimizer(question, options.techniques)) return std::nullopt;
    options.techniques.offload = true;
    options.headroom = 0;
  }
  // A framework with only data parallelism has so few plans that the second search tries them all.
  const double growth = is_data_parallel_only(options.techniques.framework) ? 100 : 10;
  SharedPasses shared;
  options.shared_passes = &shared;
  for (bool is_final = false;; options.effort = std::min(growth * options.effort, 1.0)) {
    std::optional<Recommendation> plan = first_plan(question, options, &is_final);
    if (plan || is_final || options.effort == 1) return plan;
  }
}

SearchOptions quick_options(const Scenario& question) {
  SearchOptions options = hasty_options(question);
  if (needs_offload(question)) return options;
  options.within = kEqualWithin;
  options.effort = quick_effort(question);
  // If the search budget allows it, also try parallel layouts that were used in measured training
  // runs. Such a layout can beat every plan that the search's heuristic estimates selected.
  options.finds_supported = options.effort >= kFairEffort;
  return options;
}

}  // namespace

int complexity_of(const Plan& plan) {
  const ReplicaPlan& replicas = plan.replicas;
  const std::pair<bool, int> points[] = {
      {plan.zero_stage > 1, 1},
      {replicas.shard_group > 0, 1},
      {plan.recompute != Recompute::kNone, 1},
      {plan.recompute == Recompute::kFull, 3},
      {plan.tp > 1, 2},
      {plan.tp_overlap > TensorOverlap::kNone, 1},
      {plan.cp > 1, 4},
      {plan.pp > 1, 3},
      {plan.virtual_stages > 1, 1},
      {plan.stages && plan.stages->places_layers(), 3},
      {find_schedule(plan).splits_backward, 2},
      {plan.experts.overlap, 1},
      {replicas.offload != Offload::kNone || replicas.offload_activations, 5}};
  int complexity = 0;
  for (const auto& [applies, count] : points) complexity += applies ? count : 0;
  return complexity;
}

std::optional<Recommendation> quick_recommendation(const Scenario& question,
                                                   std::vector<Economy> economies) {
  SearchOptions options = quick_options(question);
  options.economies = std::move(economies);
  return first_plan_with_growing_effort(question, std::move(options));
}

std::optional<Recommendation> recommendation_below(const Scenario& question, Seconds to_beat) {
  SearchOptions options = quick_options(question);
  options.to_beat = to_beat.value();
  options.aim = SearchAim::kNearBest;
  options.finds_supported = options.relaxes = false;
  return first_plan(question, options);
}

std::optional<Plan> quick_plan(const Scenario& question) {
  SearchOptions options = quick_options(question);
  options.needs_time = false;
  const auto found = first_plan_with_growing_effort(question, std::move(options));
  return found ? std::optional(found->plan) : std::nullopt;
}

Scenario with_found_plan(Scenario question, Plan plan) {
  question.traits.stage_balance = plan.stage_balance.value_or(question.traits.stage_balance);
  question.plan = std::move(plan);
  place_ranks(question);
  return question;
}

std::optional<Plan> simplest_fitting_plan(const Scenario& question, const Plan& usual) {
  SearchOptions simple = hasty_options(question);
  simple.headroom = 1 - kTightFrom;
  simple.relaxes = false;
  if (!needs_offload(question))
    for (auto& [complexity, plans] : simple_variants(question, usual)) {
      simple.shortlist = std::move(plans);
      if (const auto found = first_plan(question, simple)) return found->plan;
    }
  const auto found = first_plan_with_growing_effort(question, hasty_options(question));
  return found ? std::optional(found->plan) : std::nullopt;
}

}  // namespace stepcast
