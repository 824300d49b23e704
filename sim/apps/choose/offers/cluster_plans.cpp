#include "sim/apps/choose/offers/cluster_plans.h"

#include <algorithm>
#include <functional>
#include <limits>
#include <numeric>
#include <optional>
#include <set>
#include <utility>

#include "sim/apps/choose/search/ranking.h"
#include "sim/apps/choose/search/search.h"
#include "sim/base/plain_text.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/written_out.h"

namespace stepcast {
namespace {

/// The effort of a search that only has to improve on a plan from another GPU count. Such a plan is
/// usually the best one already.
constexpr double kEffortAfterScreening = 0.4;

constexpr Seconds kWithoutPlan(std::numeric_limits<double>::infinity());

Seconds least_bound(const Scenario& scenario, const SearchOptions& options,
                    const OptionalSearchAxes& techniques) {
  PlanBounds bounds(scenario, options.shared_passes);
  Seconds least = kWithoutPlan;
  for_each_plan(scenario, options.pattern, techniques, [&](Plan plan) {
    if (plan.recompute == Recompute::kToFit) {
      plan.recompute = Recompute::kBlock;
      plan.recompute_detail.layers = 1;
    }
    if (const PlanBound bound = bounds.of(plan); bound.may_fit())
      least = std::min(least, bound.step_time);
  });
  return least;
}

/// Returns the smallest lower bound on the step time over all plans that may fit in the GPU memory
/// of `scenario`, with or without the memory-saving settings in options.economies. Returns infinity
/// if no plan can fit. Enumerating all plans is affordable only for frameworks limited to data
/// parallelism, so the result is 0 for other frameworks.
Seconds plan_floor(const Scenario& scenario, const SearchOptions& options) {
  if (!is_data_parallel_only(options.techniques.framework) || !scenario.further_devices.empty())
    return Seconds(0);
  const Scenario usual = with_harmless_economies(scenario, options);
  Seconds least = least_bound(usual, options, options.techniques);
  // Compute the lower bound both with and without the memory-saving settings. These settings let
  // faster plans fit in memory, but can rule out other plans. For example, 8-bit Adam cannot be
  // combined with sharding.
  Scenario frugal = usual;
  bool differs = false;
  for (const Economy& economy : options.economies)
    if (!economy.is_harmless) differs |= economy.apply(frugal);
  if (differs) least = std::min(least, least_bound(frugal, options, options.techniques));
  if (least < kWithoutPlan) return least;
  OptionalSearchAxes last_resorts = options.techniques;
  last_resorts.context_parallel = last_resorts.offload = true;
  return least_bound(usual, options, last_resorts);
}

/// Returns a lower bound on the total GPU time of one step under any plan. It is the kernel time on
/// a single GPU with unlimited memory, using the best of a few microbatch sizes, and excluding
/// recomputation, communication and the optimizer. `scenario` must have one GPU. Returns 0 if no
/// single-GPU plan is valid.
Seconds kernel_floor(Scenario scenario, const SearchOptions& options) {
  constexpr Bytes kUnlimitedMemory(std::int64_t{1} << 50);
  if (!scenario.further_devices.empty()) return Seconds(0);
  scenario = with_harmless_economies(std::move(scenario), options);
  scenario.topology.device.memory_capacity = kUnlimitedMemory;
  // Try both small and large microbatches. Small microbatches need the least padding. Large
  // microbatches give the most efficient GEMMs, comparable to the expert GEMMs under expert
  // parallelism.
  std::set<std::int64_t> sizes;
  for (const std::int64_t size : {1, 4, 64})
    sizes.insert(std::gcd(size, scenario.training.global_batch_size));
  std::optional<PlanBounds> bounds;
  std::optional<Seconds> least;
  for (const std::int64_t size : sizes) {
    Plan plan;
    plan.micro_batch_size = size;
    plan = canonical(std::move(plan), scenario);
    if (!plan_problems(scenario, plan).empty()) continue;
    if (!bounds) bounds.emplace(scenario, options.shared_passes);
    const Seconds time = bounds->of(plan).compute;
    least = std::min(least.value_or(time), time);
  }
  return least.value_or(Seconds(0));
}

}  // namespace

ClusterAnswer ClusterPlans::loaded(const std::string& scenario, const std::string& topology,
                                   std::int64_t gpus) const {
  ClusterAnswer answer{.topology = topology, .num_gpus = gpus};
  const auto open_scenario = [&]() -> OpenScenario {
    if (question_.load) return question_.load(topology, gpus);
    if (question_.keeps_topology) return load_open_scenario(scenario, library_, gpus);
    return load_open_scenario_on(topology, scenario, library_, gpus);
  };
  try {
    OpenScenario open = open_scenario();
    const Topology& cluster = open.scenario.topology;
    if (open.has_plan && open.scenario.plan.recompute != Recompute::kToFit)
      answer.own_plan = open.scenario.plan;
    answer.num_gpus = open.scenario.num_gpus;
    if (answer.num_gpus > cluster.num_gpus())
      answer.refused = cluster.name + " has " + counted(cluster.num_gpus(), "GPU");
    else
      answer.scenario = std::move(open.scenario);
  } catch (const Error& error) {
    if (error.kind() != ErrorKind::kUnsupported) throw;
    answer.refused = error.problems().front().text();
  }
  return answer;
}

ClusterPlans::Visit& ClusterPlans::visit(const std::string& topology, std::int64_t gpus) {
  const auto [at, is_new] = visits_[topology].try_emplace(gpus, Visit{.answer = answers_.size()});
  if (is_new) answers_.push_back(loaded(question_.scenario, topology, gpus));
  return at->second;
}

SearchOptions ClusterPlans::options_for(const Scenario& scenario) const {
  SearchOptions options = question_.options_for ? question_.options_for(scenario) : SearchOptions{};
  options.shared_passes = shared_;
  return options;
}

Seconds ClusterPlans::floor(const std::string& topology, std::optional<std::int64_t> gpus) const {
  const std::optional<Scenario> scenario =
      loaded(question_.scenario, topology, gpus.value_or(1)).scenario;
  if (!scenario) return Seconds(0);
  const SearchOptions options = options_for(*scenario);
  try {
    return gpus ? plan_floor(*scenario, options) : kernel_floor(*scenario, options);
  } catch (const Error& error) {
    // If this GPU does not support the scenario, return the trivial bound 0. The plan search for
    // this cluster reports the error later.
    if (error.kind() != ErrorKind::kUnsupported) throw;
    return Seconds(0);
  }
}

bool ClusterPlans::improve(ClusterAnswer& answer, std::vector<Plan> shortlist, bool is_short,
                           std::optional<Seconds> to_beat) {
  if (!answer.scenario) return false;
  if (question_.now) question_.now(answer.topology + ", " + counted(answer.num_gpus, "GPU"));
  SearchOptions options = options_for(*answer.scenario);
  options.goal = Goal::kTime;
  const double asked_effort = options.effort;
  if (depth_ != Depth::kFull) {
    options.effort *=
        std::min(least_effort(*answer.scenario), is_short ? kEffortAfterScreening : 1);
    options.aim = SearchAim::kNearBest;
  }
  options.verifies = depth_ == Depth::kFull;
  if (depth_ == Depth::kRough) options.mix_detail = MixDetail::kCoarse;
  options.top = 1;
  options.within = 0;
  if (question_.avoids_risk) options.caution = Caution::kMemory;
  const auto figure_of = [&](const FoundPlan& plan) {
    return question_.avoids_risk ? budgeted_figure(plan) : plan.figure;
  };
  options.shortlist = std::move(shortlist);
  const bool is_screening = !options.shortlist.empty();
  if (depth_ != Depth::kFull) options.seeds = seeds_;
  // When trying only a shortlist of plans, do not use up the memory safety margin, and do not
  // enable memory-saving settings that cost time or change the training. Both are last resorts, and
  // only a full search can show that no plan fits without them.
  if (is_screening) std::erase_if(options.economies, std::not_fn(&Economy::is_harmless));
  // A search that finds nothing would resort to those settings, so it gets no value to beat.
  if (is_screening || !is_data_parallel_only(answer.scenario->software.framework)) {
    if (answer.best) {
      const double allowance = question_.avoids_risk ? risk_allowance(answer.best->risk) : 1;
      const Seconds known = answer.best->step_time * allowance;
      to_beat = std::min(to_beat.value_or(known), known);
    }
    if (to_beat) options.to_beat = to_beat->value();
  }
  const bool is_whole = !is_screening && !options.to_beat;
  options.relaxes &= is_whole;
  try {
    SearchResult result =
        stepcast::search({{.scenario = *answer.scenario, .has_plan = false}}, options);
    work_ += static_cast<double>(result.work) / asked_effort;
    is_exact_ &= result.is_exact;
    if (result.plans.empty()) {
      if (is_whole && !answer.best)
        answer.refused = result.counts.failed > 0 ? result.failure : "no plan fits in memory";
      return result.counts.failed == 0;
    }
    FoundPlan& found = result.plans.front();
    if (!is_screening && found.step_time <= to_beat.value_or(found.step_time))
      add_winner(found.plan);
    if (!answer.best || figure_of(found) < figure_of(*answer.best)) {
      answer.best = std::move(found);
      answer.economies = std::move(result.economies.front());
    }
    return true;
  } catch (const Error& error) {
    if (error.kind() != ErrorKind::kInfeasible && error.kind() != ErrorKind::kUnsupported) throw;
    Problem problem = error.problems().front();
    problem.file.clear();
    if (!is_screening) answer.refused = problem.text();
    return false;
  }
}

void ClusterPlans::add_winner(const Plan& plan) {
  add_seed(plan);
  // Do not add plans with CPU offloading to the shortlist for other GPU counts. Such a plan is
  // fastest only where memory is scarce.
  if (plan.replicas.offload == Offload::kNone &&
      std::ranges::none_of(winners_,
                           [&](const Plan& known) { return to_text(known) == to_text(plan); }))
    winners_.push_back(plan);
}

std::size_t ClusterPlans::search(const std::string& topology, std::int64_t gpus, bool is_unlikely) {
  Visit& done = visit(topology, gpus);
  ClusterAnswer& answer = answers_[done.answer];
  if (!std::exchange(done.is_searched, true)) {
    const bool has_valid_plan = improve(answer, {}, is_unlikely || answer.best);
    if (answer.own_plan) improve(answer, {*answer.own_plan});
    done.lacks_memory = has_valid_plan && !answer.best;
    if (answer.best) answer.refused.clear();
  }
  return done.answer;
}

void ClusterPlans::search_below(const std::string& topology, std::int64_t gpus, Seconds to_beat) {
  Visit& done = visit(topology, gpus);
  ClusterAnswer& answer = answers_[done.answer];
  improve(answer, {}, true, to_beat);
  done.is_searched = answer.best && answer.best->step_time <= to_beat;
}

std::size_t ClusterPlans::screen(const std::string& topology, std::int64_t gpus) {
  Visit& done = visit(topology, gpus);
  ClusterAnswer& answer = answers_[done.answer];
  const auto tried = static_cast<std::ptrdiff_t>(std::exchange(done.num_screened, winners_.size()));
  std::vector<Plan> untried(winners_.begin() + tried, winners_.end());
  if (answer.best)
    std::erase_if(untried, [&](Plan plan) {
      plan.dp = answer.best->plan.dp;
      return to_text(plan) == to_text(answer.best->plan);
    });
  if (!untried.empty()) improve(answer, std::move(untried));
  return done.answer;
}

ClusterAnswer ClusterPlans::changed(const ClusterAnswer& known, std::int64_t gpus,
                                    std::vector<std::string> changes) {
  changes.insert(changes.begin(), known.economies.begin(), known.economies.end());
  ClusterAnswer answer =
      loaded(changed_scenario_text(question_.scenario, library_, changes), known.topology, gpus);
  improve(answer, {known.best->plan});
  if (!answer.best) improve(answer, {}, true);
  answer.economies.insert(answer.economies.begin(), known.economies.begin(), known.economies.end());
  return answer;
}

}  // namespace stepcast
