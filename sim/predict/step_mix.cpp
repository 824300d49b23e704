#include "sim/predict/step_mix.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <optional>
#include <utility>

#include "sim/engine/known_channels.h"
#include "sim/predict/ecmp.h"
#include "sim/predict/hardware.h"
#include "sim/predict/programs.h"
#include "sim/predict/recompute_to_fit.h"
#include "sim/predict/server_pace.h"
#include "sim/program/step_kinds.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {
namespace {

/// The resolution of the weights of microbatch shapes: a shape's probability is converted to an
/// integer number of steps out of kStepsOfMix.
constexpr double kStepsOfMix = 1 << 24;

/// Builds the scenario's cost models and returns `act(job, fabric, costs, options)`. `act` takes
/// the same arguments as simulate().
template <typename Act>
auto on_cluster(const Scenario& scenario, const Job& job, const Fabric& fabric,
                const SimulateOptions& options, Act act) {
  const std::vector<CostModel> models = cost_models(scenario);
  return act(job, fabric, costs_by_device(models, job),
             with_sharing(options, scenario.topology, num_ranks(scenario)));
}

ServersReport servers_report(const Job& job, const std::optional<ServerPace>& pace) {
  ServersReport report;
  for (const Group& group : job.groups)
    if (!group.servers.apart.empty() && !group.servers.on_nodes)
      report.fullest =
          std::max(report.fullest, std::ranges::max(group.servers.apart) *
                                       static_cast<double>(group.servers.apart.size()));
  if (pace) {
    report.updates_per_s = pace->updates_per_s;
    report.staleness = pace->staleness;
  }
  return report;
}

std::vector<SimulatedStep> simulate_kinds(const Scenario& scenario, const Job& job,
                                          SimulateOptions options) {
  const Topology topology = topology_with_servers(scenario);
  const std::shared_ptr<KnownChannels> network = KnownChannels::of(
      topology, scenario.plan.servers.count == 0 ? num_ranks(scenario) : topology.num_gpus());
  options.known_channels = network.get();
  const Fabric& fabric = network->fabric();
  return on_cluster(scenario, job, fabric, options, [&](const Job& all, const auto&... rest) {
    std::vector<SimulatedStep> steps;
    for (const AlikeSteps& kind : kinds_of_steps(all)) {
      SimulatedStep& step = steps.emplace_back();
      const bool has_servers = scenario.plan.servers.are_used();
      if (has_servers || !runs_all_blocks(all, kind.first)) step.job = job_of_step(all, kind.first);
      if (has_servers)
        step.servers = servers_report(
            *step.job, settle_server_pace(*step.job, rest..., scenario.plan.replicas_of_site()));
      step.simulation = simulate_draws(topology, step.job_or(all), rest...);
      step.times = kind.times;
    }
    return steps;
  });
}

StepMix mix_of(std::vector<SimulatedStep> steps) {
  const auto slowest = std::ranges::max_element(
      steps, {}, [](const SimulatedStep& step) { return step.simulation.step_time; });
  const auto shown = static_cast<std::size_t>(slowest - steps.begin());
  return {.steps = std::move(steps), .shown = shown};
}

}  // namespace

Seconds StepMix::step_time() const {
  if (steps.size() == 1) return steps.front().simulation.step_time + waits.all();
  Seconds sum(0);
  std::int64_t count = 0;
  for (const SimulatedStep& step : steps) {
    sum += step.simulation.step_time * static_cast<double>(step.times);
    count += step.times;
  }
  return sum / static_cast<double>(count) + waits.all();
}

StepMix simulate_mix(const Scenario& scenario, const Job& job, const SimulateOptions& options,
                     SimulateJob simulate_job, MixDetail detail) {
  // Keep the Alloc and Free ops in the programs of the most common microbatch shape, because the
  // prediction's trace shows the memory use of that shape. Omit them if the caller passes
  // `simulate_job`, since such a caller needs only times.
  const ProgramUse use_of_usual =
      simulate_job ? ProgramUse::kTimeOnly : ProgramUse::kUnverifiedTiming;
  if (!simulate_job) simulate_job = std::bind_front(simulate_kinds, std::cref(scenario));
  if (!microbatches_differ(scenario.training)) return mix_of(simulate_job(job, options));
  const MicrobatchMix microbatches =
      microbatch_mix(scenario.model, scenario.plan, scenario.training, detail);
  const std::vector<double>& shares = microbatches.shares;
  const auto usual = static_cast<std::size_t>(std::ranges::max_element(shares) - shares.begin());
  Scenario shaped = scenario;
  // Choose how many layers to recompute so that the largest microbatch fits in memory, and use that
  // choice for all microbatch shapes.
  shaped.plan = with_least_recompute(scenario, scenario.plan);
  StepMix mix;
  std::vector<Seconds> step_times;
  for (std::size_t shape = 0; shape < shares.size(); ++shape) {
    shaped.training = with_shape(scenario.training, microbatches.shapes[shape]);
    SimulateOptions own = options;
    own.spans &= shape == usual;
    if (options.progress)
      own.progress = [&](double share) {
        options.progress((static_cast<double>(shape) + share) / static_cast<double>(shares.size()));
      };
    Job of_shape = lower_scenario(shaped, shape == usual ? use_of_usual : ProgramUse::kTimeOnly);
    StepMix kinds = mix_of(simulate_job(of_shape, own));
    step_times.push_back(kinds.step_time());
    if (shape == usual) mix.shown = mix.steps.size() + kinds.shown;
    for (SimulatedStep& step : kinds.steps) {
      // At most one kind of step runs all blocks, and so has no job yet.
      if (!step.job) step.job = std::exchange(of_shape, {});
      step.executed = executed_flops(*step.job);
      step.times *= std::llround(shares[shape] * kStepsOfMix);
      mix.steps.push_back(std::move(step));
    }
  }
  mix.waits = length_waits(scenario, *mix.steps[mix.shown].job, microbatches, step_times);
  return mix;
}

Seconds simulate_busy_time(const Scenario& scenario, const Job& job) {
  SimulateOptions time_only;
  time_only.attribute = false;
  return naming_file(scenario, [&] { return simulate_mix(scenario, job, time_only).step_time(); });
}

void check_steps(const Scenario& scenario, const Job& job) {
  on_cluster(scenario, job, build_fabric(scenario), {}, check_simulation);
}

}  // namespace stepcast
