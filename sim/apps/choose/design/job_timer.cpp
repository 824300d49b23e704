#include "sim/apps/choose/design/job_timer.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "sim/apps/choose/offers/cluster_plans.h"
#include "sim/apps/choose/search/plan_timer.h"
#include "sim/apps/choose/search/training_changes.h"
#include "sim/engine/steady_state.h"
#include "sim/stepcast.h"
#include "sim/topology/faults.h"
#include "sim/topology/parts/sizing.h"
#include "sim/topology/shapes/leaf_spine.h"

namespace stepcast {
namespace {

constexpr double kUnlimitedWork = std::numeric_limits<double>::infinity();

// The functions below estimate simulation cost in the work units of JobTimer. Their coefficients
// are fitted to the CPU time of simulating Llama 3 70B and Qwen3 235B on 4,096 and 32,768 GPUs.
// They affect only how many designs are simulated.

/// Estimates the cost, roughly in CPU seconds, of preparing a simulation: routing the job's
/// transfers and finding the ranks that behave identically.
double work_of_preparing(std::int64_t num_gpus) {
  return 0.02 + 1.2e-5 * static_cast<double>(num_gpus);
}

/// Estimates the cost of simulating `ranks` ranks, roughly in CPU seconds. The cost is superlinear
/// in `ranks`, because each transfer changes the bandwidth of all transfers that share its links.
/// With ECMP, fewer transfers affect each other, so the quadratic term is smaller.
double work_of_running(const Job& job, std::size_t ranks, const FabricSpec& fabric) {
  const auto count = static_cast<double>(ranks);
  const double per_rank =
      static_cast<double>(count_ops(job)) / static_cast<double>(job.programs.size());
  return 1.1e-7 * per_rank * count * (1 + count / (fabric.hashed ? 500 : 100));
}

/// Estimates the cost, roughly in CPU seconds, of a plan search that generated or simulated `ops`
/// operations (SearchResult::work).
double work_of_searching(double ops, std::int64_t num_gpus) {
  return ops * (7e-7 + 7e-11 * static_cast<double>(num_gpus));
}

void fail_one_uplink_of_other_leaves(Scenario& scenario) {
  Topology& topology = scenario.topology;
  const std::int64_t leaves =
      LeafMap(topology.fabric, nics_of(topology).count).count_leaves(topology.num_nodes);
  for (std::int64_t leaf = 1; leaf < leaves; ++leaf)
    topology.fabric.faults.push_back({.index = leaf, .uplinks = 1});
}

}  // namespace

JobTimer::JobTimer(std::string scenario, std::int64_t num_gpus, OptionsFor options_for,
                   const Library& library)
    : scenario_(std::move(scenario)),
      num_gpus_(num_gpus),
      options_for_(std::move(options_for)),
      library_(library) {}

ClusterAnswer JobTimer::search(const std::string& topology, double effort) {
  double asked_effort = 1;
  OfferQuestion question{.scenario = scenario_, .offers = {}};
  question.options_for = [&](const Scenario& scenario) {
    SearchOptions options = options_for_(scenario);
    asked_effort = options.effort *= effort;
    return options;
  };
  question.load = [&](const std::string&, std::int64_t gpus) {
    const std::vector<std::string> changes = {"topology=" + topology};
    OpenScenario open = load_changed_open_scenario(scenario_, library_, changes, gpus);
    if (!open.scenario.placement.allowed_nodes.empty())
      throw Error(ErrorKind::kUsage,
                  open.scenario.file +
                      ": placement selects nodes of an existing cluster, but a designed network "
                      "has only the job's nodes; remove it with --set placement=null");
    return open;
  };
  std::vector<ClusterAnswer> answers;
  ClusterPlans clusters(question, library_, answers, ClusterPlans::Depth::kFull, passes_.get());
  const std::size_t index = clusters.search("design", num_gpus_);
  const ClusterAnswer& answer = answers[index];
  work_ += work_of_searching(clusters.work() * asked_effort, num_gpus_);
  has_left_plans_ |= !clusters.is_exact();
  if (!answer.best) return answer;
  std::vector<std::string> settings = answer.economies;
  settings.push_back("num_gpus=" + std::to_string(num_gpus_));
  settings.push_back(plan_setting(answer.best->plan));
  if (std::ranges::count(plans_, settings, &KnownPlan::settings) == 0)
    plans_.push_back({.settings = std::move(settings)});
  return answer;
}

std::optional<JobStep> JobTimer::simulate(Scenario scenario, std::size_t plan, double max_work) {
  KnownPlan& known = plans_[plan];
  if (!known.job) {
    known.job = write_programs(scenario);
    known.memory = predict_memory(scenario, *known.job);
  }
  PlanTimer timer(scenario);
  const std::size_t ranks = timer.count_simulated_ranks(*known.job);
  const double preparing = work_of_preparing(num_gpus_);
  const double running = work_of_running(*known.job, ranks, scenario.topology.fabric);
  work_ += preparing;
  // Skip a simulation that exceeds the budget, unless it is already close to the smallest possible
  // size: at most two ranks per program after equivalent ranks are merged. In that case no other
  // network would be much cheaper to simulate.
  if (running > max_work && ranks > 2 * known.job->programs.size()) return std::nullopt;
  Report report = timer.report(scenario, *known.job, known.memory);
  const double all_runs = running * static_cast<double>(timer.simulations());
  work_ += all_runs;
  return JobStep{.plan = plan,
                 .settings = known.settings,
                 .scenario = std::make_shared<const Scenario>(std::move(scenario)),
                 .report = std::move(report),
                 .simulated_ranks = ranks,
                 .work = preparing + all_runs};
}

std::optional<JobStep> JobTimer::time(const std::string& topology, std::size_t plan,
                                      double max_work) {
  std::vector<std::string> changes = plans_[plan].settings;
  changes.push_back("topology=" + topology);
  return simulate(load_changed_scenario(scenario_, library_, changes), plan, max_work);
}

std::optional<Seconds> JobTimer::time_with_failed_uplink(const JobStep& step, double max_work) {
  // A failed link breaks the symmetry that lets the simulator merge identical ranks. This is the
  // typical factor by which it increases the number of ranks to simulate.
  constexpr std::size_t kUsualSplit = 4;
  Scenario scenario = *step.scenario;
  Topology& topology = scenario.topology;
  if (!add_fault({.index = 0, .uplinks = 1}, topology.all_groups(), topology.fabric).empty())
    return std::nullopt;
  if (work_of_running(*plans_[step.plan].job, kUsualSplit * step.simulated_ranks,
                      topology.fabric) <= max_work)
    if (const auto failed = simulate(scenario, step.plan, max_work))
      return failed->report.step_time;
  fail_one_uplink_of_other_leaves(scenario);
  return simulate(std::move(scenario), step.plan, kUnlimitedWork)->report.step_time;
}

}  // namespace stepcast
