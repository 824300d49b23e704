#include "sim/predict/shared_prediction.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "sim/predict/ecmp.h"
#include "sim/predict/hardware.h"
#include "sim/predict/length_waits.h"
#include "sim/predict/programs.h"
#include "sim/predict/result/step_report.h"
#include "sim/program/place_together.h"

namespace stepcast {
namespace {

/// Rejects parameter servers, since the shared network has neither their machines nor their pace.
void require_no_servers(const Scenario& scenario) {
  if (scenario.plan.servers.count == 0 && scenario.plan.servers.waits) return;
  throw Error(
      ErrorKind::kUnsupported,
      {{.file = scenario.file,
        .path = "plan.servers",
        .message =
            ": dedicated or asynchronous parameter servers are not supported on a shared cluster; "
            "remove them, or predict this job alone"}});
}

/// Holds the programs of all jobs on a shared cluster, and simulates any subset of the jobs.
class ClusterJobs {
 public:
  ClusterJobs(const SharedCluster& cluster, Fabric fabric)
      : cluster_(cluster), fabric_(std::move(fabric)) {
    for (const ClusterJob& job : cluster.jobs) {
      require_equal_microbatches(job.scenario, "a shared cluster");
      require_no_servers(job.scenario);
      jobs_.push_back(lower_scenario(job.scenario, ProgramUse::kTiming));
      add_models(job.scenario, jobs_.back());
    }
  }

  struct Run {
    Job job;
    Simulation simulation;
  };

  /// Simulates the jobs whose indices are in `selected`. The GPUs of the other jobs stay idle.
  Run run(const std::vector<std::size_t>& selected, const SimulateOptions& options) const {
    Run run;
    with(selected, options, [&](Job& job, const auto&... rest) {
      run.simulation = simulate(job, rest...);
      run.job = std::move(job);
    });
    return run;
  }
  /// Validates the selected jobs without simulating them. Throws the same errors as run().
  void check(const std::vector<std::size_t>& selected) const {
    with(selected, {}, check_simulation);
  }

  /// Returns the mean step time of job `id`, without its wait for the data loader.
  Seconds step_time(std::size_t id, const Simulation& simulation) const {
    const ClusterJob& job = cluster_.jobs[id];
    Seconds end(0);
    for (const std::uint32_t gpu : job.gpus)
      end = std::max(end, simulation.ranks[simulation.class_of_rank[gpu]].end);
    return (end - job.start) / job.steps;
  }

 private:
  /// Merges the selected jobs into one Job, and calls `act(job, fabric, costs, options)`, which
  /// takes the same arguments as simulate().
  template <typename Act>
  void with(const std::vector<std::size_t>& selected, SimulateOptions options, Act act) const {
    std::vector<PlacedJob> placed;
    for (const std::size_t id : selected)
      placed.push_back({.name = cluster_.jobs[id].name,
                        .job = &jobs_[id],
                        .gpus = cluster_.jobs[id].gpus,
                        .steps = cluster_.jobs[id].steps});
    JointJob joint = place_together(placed, cluster_.num_gpus());
    for (std::size_t i = 0; i < joint.owner.size(); ++i)
      if (joint.owner[i] != kNone)
        name_channels(joint.job.programs[i], cluster_.jobs[selected[joint.owner[i]]].name);
    options.start = starts(selected);
    std::vector<const CostModel*> models;
    for (const CostModel& model : models_) models.push_back(&model);
    std::vector<std::uint32_t> of_program;
    for (std::size_t i = 0; i < joint.owner.size(); ++i)
      of_program.push_back(joint.owner[i] == kNone
                               ? 0
                               : model_of_[selected[joint.owner[i]]][joint.job.programs[i].device]);
    act(joint.job, fabric_, JobCosts(std::move(models), std::move(of_program)),
        with_sharing(std::move(options), cluster_.topology, cluster_.num_gpus()));
  }

  /// Labels every channel of `program` with the name `job`, so that link loads are reported by job
  /// instead of by communicator.
  static void name_channels(Program& program, const std::string& job) {
    for (ChannelRow& channel : program.channels) channel.report_key = channel.report_line = job;
  }

  /// Adds the cost models of the device types that `job` uses. Unused types are skipped so that
  /// they cannot affect the link efficiency.
  void add_models(const Scenario& scenario, const Job& job) {
    const std::vector<CostModel> all = cost_models(scenario);
    std::vector<std::uint32_t>& numbers = model_of_.emplace_back(all.size(), kNone);
    for (const Program& program : job.programs)
      if (numbers[program.device] == kNone) {
        numbers[program.device] = static_cast<std::uint32_t>(models_.size());
        models_.push_back(all[program.device]);
      }
  }

  std::vector<Seconds> starts(const std::vector<std::size_t>& selected) const {
    std::vector<Seconds> result(cluster_.num_gpus(), Seconds(0));
    for (const std::size_t id : selected)
      for (const std::uint32_t gpu : cluster_.jobs[id].gpus) result[gpu] = cluster_.jobs[id].start;
    return result;
  }

  const SharedCluster& cluster_;
  Fabric fabric_;
  std::vector<Job> jobs_;
  std::vector<CostModel> models_;
  // model_of_[job][device] is an index into models_.
  std::vector<std::vector<std::uint32_t>> model_of_;
};

/// Returns the links sorted by descending utilization. Each job contributes its transfer time on
/// the link divided by its own run time.
std::vector<HotLink> hot_links(const SharedCluster& cluster, const SharedPrediction& prediction) {
  std::vector<HotLink> links = hot_links(prediction.together);
  for (HotLink& link : links) {
    const Seconds transfers = prediction.together.step_time * link.busy;
    link.busy = 0;
    for (std::size_t id = 0; id < cluster.jobs.size(); ++id)
      for (const auto& [job, share] : link.loads)
        if (job == cluster.jobs[id].name)
          link.busy += transfers * share / (prediction.jobs[id].step_time * cluster.jobs[id].steps);
  }
  std::ranges::stable_sort(links, std::greater<>(), &HotLink::busy);
  return links;
}

SharedPrediction predict_draw(const SharedCluster& cluster, const Fabric& fabric,
                              const SimulateOptions& options) {
  const ClusterJobs jobs(cluster, fabric);
  SharedPrediction result;
  SimulateOptions times_only = options;
  times_only.attribute = times_only.spans = false;
  std::vector<std::size_t> all;
  for (std::size_t id = 0; id < cluster.jobs.size(); ++id) {
    all.push_back(id);
    const Simulation alone = naming_file(cluster.jobs[id].scenario,
                                         [&] { return jobs.run({id}, times_only).simulation; });
    result.jobs.push_back({.step_time_alone = jobs.step_time(id, alone),
                           .step_time = Seconds(0),
                           .grade = prediction_grade(cluster.jobs[id].scenario, alone)});
  }
  auto together = jobs.run(all, options);
  for (const std::size_t id : all)
    result.jobs[id].step_time = jobs.step_time(id, together.simulation);
  result.job = std::move(together.job);
  result.together = std::move(together.simulation);
  return result;
}

Seconds sum_of_steps(const SharedPrediction& prediction) {
  Seconds sum(0);
  for (const JobOutcome& job : prediction.jobs) sum += job.step_time;
  return sum;
}

SharedPrediction simulate_median_draw(const SharedCluster& cluster,
                                      const SimulateOptions& options) {
  // Simulate concrete ECMP seeds, because the analytic estimate of hash collisions ignores
  // collisions between different jobs.
  Topology topology = cluster.topology;
  topology.seeded_hashing = true;
  const Fabric first(topology, cluster.num_gpus());
  const int draws = first.num_route_draws();
  if (draws == 1) return predict_draw(cluster, first, options);
  SimulateOptions time_only = options;
  time_only.attribute = time_only.spans = false;
  std::vector<std::pair<Seconds, int>> sums;
  std::vector<std::vector<std::pair<Seconds, int>>> alone(cluster.jobs.size()), together(alone);
  for (int draw = 0; draw < draws; ++draw) {
    topology.route_draw = static_cast<std::uint64_t>(draw);
    const SharedPrediction drawn =
        predict_draw(cluster, Fabric(topology, cluster.num_gpus()), time_only);
    sums.emplace_back(sum_of_steps(drawn), draw);
    for (std::size_t id = 0; id < drawn.jobs.size(); ++id) {
      alone[id].emplace_back(drawn.jobs[id].step_time_alone, draw);
      together[id].emplace_back(drawn.jobs[id].step_time, draw);
    }
  }
  topology.route_draw = static_cast<std::uint64_t>(Draws(std::move(sums)).middle().second);
  SharedPrediction result = predict_draw(cluster, Fabric(topology, cluster.num_gpus()), options);
  for (std::size_t id = 0; id < result.jobs.size(); ++id) {
    result.jobs[id].step_time_alone = Draws(std::move(alone[id])).middle().first;
    result.jobs[id].step_time = Draws(std::move(together[id])).middle().first;
  }
  return result;
}

}  // namespace

SharedPrediction predict(const SharedCluster& cluster, const SimulateOptions& options) {
  SharedPrediction result = simulate_median_draw(cluster, options);
  for (std::size_t id = 0; id < cluster.jobs.size(); ++id) {
    const Scenario& scenario = cluster.jobs[id].scenario;
    const Job job = lower_scenario(scenario, ProgramUse::kUnverifiedTiming);
    JobOutcome& outcome = result.jobs[id];
    const Report& report = outcome.alone = naming_file(scenario, [&] {
      return make_report(scenario, job, simulate_mix(scenario, job, {}),
                         memory_report(scenario, job));
    });
    outcome.expected_step_time_alone = report.expected_time_of(outcome.step_time_alone);
    outcome.expected_step_time = report.expected_time_of(outcome.step_time);
    outcome.step_time_alone = std::max(outcome.step_time_alone, report.loader_time);
    outcome.step_time = std::max(outcome.step_time, report.loader_time);
  }
  result.hot_links = hot_links(cluster, result);
  return result;
}

void check(const SharedCluster& cluster) {
  const ClusterJobs jobs(cluster, Fabric(cluster.topology, cluster.num_gpus()));
  std::vector<std::size_t> all;
  for (std::size_t id = 0; id < cluster.jobs.size(); ++id) {
    all.push_back(id);
    naming_file(cluster.jobs[id].scenario, [&] { jobs.check({id}); });
  }
  jobs.check(all);
}

}  // namespace stepcast
