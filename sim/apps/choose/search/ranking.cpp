#include "sim/apps/choose/search/ranking.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "sim/apps/choose/search/simple_plans.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/plan/plan_summary.h"
#include "sim/predict/result/run_step.h"
#include "sim/report/training_cost.h"

namespace stepcast {
namespace {

using FoundPlans = std::vector<FoundPlan>;

bool has_room(const FoundPlan& plan) { return plan.is_safe() && plan.memory_share <= kTightFrom; }

/// Returns the user's own plan if it may be recommended for the searched scenario with index
/// `question`: the plan must belong to that scenario, and satisfy the search's constraints.
/// Otherwise returns null.
const FoundPlan* own_candidate(const SearchResult& result, const SearchOptions& options,
                               std::size_t question) {
  if (!result.own || !result.own->found) return nullptr;
  const FoundPlan& own = *result.own->found;
  const Scenario& scenario = result.questions[question];
  const bool is_allowed =
      own.question == question && result.economies[question].empty() &&
      own.memory_share <= 1 - result.headroom &&
      matches(options.pattern, canonical(own.plan, scenario), scenario) &&
      reasons_not_to_run(options.techniques.framework, scenario, own.plan).empty();
  return is_allowed ? &own : nullptr;
}

/// The kinds of parallelism and memory saving that a plan uses, regardless of their degrees.
using Strategy = std::array<bool, 6>;
Strategy strategy_of(const Plan& plan) {
  return {plan.tp > 1,         plan.pp > 1,
          plan.cp > 1,         plan.experts.ranks > 1,
          plan.zero_stage > 1, plan.recompute == Recompute::kFull};
}

/// Returns up to three plans to show as alternatives although their objective value exceeds the
/// cutoff `most`. Each is the best plan with a distinct combination of techniques (TP, PP, CP, EP,
/// ZeRO-2/3, full recomputation), on the same number of GPUs as the winner. `plans` must be sorted,
/// best first.
FoundPlans alternatives_among(const FoundPlans& plans, double most) {
  constexpr std::size_t kMaxAlternatives = 3;
  std::set<Strategy> seen;
  FoundPlans alternatives;
  for (const FoundPlan& found : plans)
    if (found.question == plans.front().question && seen.insert(strategy_of(found.plan)).second &&
        found.figure > most && alternatives.size() < kMaxAlternatives)
      alternatives.push_back(found);
  return alternatives;
}

/// Removes near-duplicate plans, and returns the number removed. A plan is a near-duplicate if a
/// better plan has the same parallel degrees and uses the same techniques (Strategy). It is still
/// kept if it is simpler, or if it saves memory where the better plan is nearly out of memory.
/// `plans` must be sorted, best first.
std::int64_t remove_variants(FoundPlans& plans) {
  // A plan counts as saving memory if it needs less than the better plan by more than this fraction
  // of the GPU's memory.
  constexpr double kRelief = 0.03;
  struct Kept {
    double memory_share;
    bool has_room;
    int complexity;
  };
  std::map<std::tuple<std::array<std::int64_t, 5>, Strategy>, std::vector<Kept>> kept;
  return static_cast<std::int64_t>(std::erase_if(plans, [&](const FoundPlan& found) {
    const Plan& plan = found.plan;
    std::vector<Kept>& earlier =
        kept[{{plan.tp, plan.pp, plan.dp, plan.cp, plan.experts.ranks}, strategy_of(plan)}];
    const bool is_variant = std::ranges::any_of(earlier, [&](const Kept& other) {
      const bool relieves =
          !other.has_room && (has_room(found) || found.memory_share < other.memory_share - kRelief);
      return !relieves && other.complexity <= complexity_of(plan);
    });
    if (!is_variant) earlier.push_back({found.memory_share, has_room(found), complexity_of(plan)});
    return is_variant;
  }));
}

}  // namespace

double budgeted_figure(const FoundPlan& plan) {
  return plan.cautious_figure() *
         (plan.report->step_time_at(kUpperQuartile) / plan.report->expected_step_time);
}

void bill_whole_run(const SearchResult& result, const SearchOptions& options, FoundPlan& plan) {
  if (options.goal != Goal::kRent || !plan.report || !plan.report->run || !plan.report->run->ends)
    return;
  const WholeRun& run = *plan.report->run;
  const Dollars bill = money_of_training(result.questions[plan.question], *plan.report);
  plan.figure = (bill + options.value_per_day * (run.time / Seconds(86400))).value() / run.steps;
}

FoundPlan recommended(const SearchResult& result, const FoundPlan& fastest,
                      const SearchOptions& options) {
  std::vector<const FoundPlan*> near;
  for (const FoundPlan& plan : result.plans)
    if (plan.question == fastest.question &&
        plan.figure <= fastest.figure * (1 + options.caution_within()))
      near.push_back(&plan);
  if (options.caution == Caution::kMemory)
    return *std::ranges::min(near, {}, [](const FoundPlan* plan) {
      return std::pair(budgeted_figure(*plan), complexity_of(plan->plan));
    });
  const FoundPlan& safest = *std::ranges::min(near, {}, &FoundPlan::risk);
  const auto doubts = [&](const FoundPlan* plan) {
    return std::pair(plan->is_riskier_than(safest), options.unmeasured(plan->plan));
  };
  const FoundPlan* const best = std::ranges::min(near, {}, [&](const FoundPlan* plan) {
    return std::pair(doubts(plan), plan->cautious_figure());
  });
  const double equal = 1 + std::min(kEqualWithin, options.within);
  const FoundPlan& chosen = *std::ranges::min(near, {}, [&](const FoundPlan* plan) {
    return std::tuple(doubts(plan), plan->cautious_figure() > best->cautious_figure() * equal,
                      !has_room(*plan), complexity_of(plan->plan), plan->cautious_figure());
  });
  const FoundPlan* const own = own_candidate(result, options, fastest.question);
  if (!own || own->figure > std::max(fastest.figure * equal, chosen.figure)) return chosen;
  // A plan that has run is known to fit.
  const bool has_run = result.questions[own->question].published.step_time > Seconds(0);
  return has_run || !own->is_riskier_than(chosen) ? *own : chosen;
}

bool is_same_choice(const FoundPlan& a, const FoundPlan& b) {
  return a.question == b.question && a.figure == b.figure && a.memory_share == b.memory_share &&
         plan_summary(a.plan) == plan_summary(b.plan);
}

void compare_with_best(const SearchResult& result, FoundPlan& plan) {
  const FoundPlan& best = result.plans.front();
  if (!plan.report || !best.report) return;
  plan.chance =
      chance_of_better(best.report->regime, plan.report->regime, plan.figure / best.figure,
                       result.questions[best.question].software.measured_runs);
  plan.tied = plan.chance >= kTiedFrom &&
              plan.figure <= best.figure * (1 + std::max(result.within, kSearchMargin));
}

void rank_plans(SearchResult& result, const SearchOptions& options) {
  FoundPlans& plans = result.plans;
  result.best_of_question.resize(result.questions.size());
  if (plans.empty()) return;
  const auto never_ends = [](const FoundPlan& plan) {
    return plan.report && plan.report->run && !plan.report->run->ends;
  };
  // A run that never ends has no bill to compare with the others.
  if (options.goal == Goal::kRent && !std::ranges::all_of(plans, never_ends))
    std::erase_if(plans, never_ends);
  for (FoundPlan& plan : plans) bill_whole_run(result, options, plan);
  if (result.riskier) bill_whole_run(result, options, *result.riskier);
  if (result.own && result.own->found) bill_whole_run(result, options, *result.own->found);
  std::ranges::sort(plans, {}, [](const FoundPlan& plan) {
    return std::tuple(plan.figure, plan.memory_share, plan.question, plan.order);
  });
  for (std::size_t question = 0; question < result.questions.size(); ++question) {
    const auto fastest = std::ranges::find(plans, question, &FoundPlan::question);
    if (fastest == plans.end()) continue;
    result.best_of_question[question] = recommended(result, *fastest, options);
  }
  const double most = plans.front().figure * (1 + options.within);
  if (result.riskier && result.riskier->figure * (1 + kEqualWithin) > plans.front().figure)
    result.riskier.reset();
  if (options.finds_supported) result.alternatives = alternatives_among(plans, most);
  std::erase_if(plans, [&](const FoundPlan& plan) { return plan.figure > most; });
  if (!options.keeps_variants) result.variants = remove_variants(plans);
  const FoundPlan& first = *result.best_of_question[plans.front().question];
  std::erase_if(plans, [&](const FoundPlan& plan) { return is_same_choice(plan, first); });
  plans.insert(plans.begin(), first);
  for (std::size_t i = options.top; i < plans.size(); ++i) plans[i].report.reset();
  for (FoundPlan& plan : plans) compare_with_best(result, plan);
  while (!result.alternatives.empty() && plans.size() + result.alternatives.size() > options.top)
    result.alternatives.pop_back();
  for (FoundPlan& plan : result.alternatives) compare_with_best(result, plan);
  for (std::optional<FoundPlan>& plan : result.best_of_question)
    if (plan) compare_with_best(result, *plan);
  if (result.riskier) compare_with_best(result, *result.riskier);
  if (result.own && result.own->found) compare_with_best(result, *result.own->found);
}

}  // namespace stepcast
