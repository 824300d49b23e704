#include "sim/apps/choose/offers/cluster_plans.h"

#include <algorithm>
#include <functional>

#include "sim/apps/choose/search/least_effort.h"
#include "sim/apps/choose/search/step_floors.h"
#include "sim/base/plain_text.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/written_out.h"

namespace stepcast {
namespace {

/// The effort of a search that only has to improve on a plan from another GPU count. Such a plan is
/// usually the best one already.
constexpr double kEffortAfterScreening = 0.4;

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

bool ClusterPlans::improve(ClusterAnswer& answer, std::vector<Plan> shortlist, bool is_short) {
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
  const auto allowance = [&](const FoundPlan& plan) {
    return question_.avoids_risk ? risk_allowance(plan.risk) : 1;
  };
  options.shortlist = std::move(shortlist);
  const bool is_screening = !options.shortlist.empty();
  // When trying only a shortlist of plans, do not use up the memory safety margin, and do not
  // enable memory-saving settings that cost time or change the training. Both are last resorts, and
  // only a full search can show that no plan fits without them.
  if (is_screening) std::erase_if(options.economies, std::not_fn(&Economy::is_harmless));
  options.relaxes &= !is_screening;
  if (is_screening && answer.best)
    options.to_beat = answer.best->step_time.value() * allowance(*answer.best);
  try {
    SearchResult result =
        stepcast::search({{.scenario = *answer.scenario, .has_plan = false}}, options);
    work_ += static_cast<double>(result.work) / asked_effort;
    is_exact_ &= result.is_exact;
    if (result.plans.empty()) {
      if (!is_screening)
        answer.refused = result.counts.failed > 0 ? result.failure : "no plan fits in memory";
      return result.counts.failed == 0;
    }
    FoundPlan& found = result.plans.front();
    if (!is_screening) add_winner(found.plan);
    if (!answer.best ||
        found.figure * allowance(found) < answer.best->figure * allowance(*answer.best)) {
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
  if (!std::exchange(done.is_searched, true))
    done.lacks_memory = improve(answer, {}, is_unlikely || answer.best) && !answer.best;
  return done.answer;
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
