#include "sim/apps/choose/search/plan_timer.h"

#include "sim/engine/job_run.h"
#include "sim/engine/tiles.h"
#include "sim/stepcast.h"

namespace stepcast {

PlanTimer::PlanTimer(const Scenario& question, MixDetail detail)
    : models_(cost_models(question)), detail_(detail), num_gpus_(question.num_gpus) {
  if (models_.size() > 1 || question.topology.ranks_per_gpu > 1) return;
  topology_ = question.topology;
  ways_ = scheduled_ways(models_.front().network().choices);
  if (!is_non_blocking(question.topology)) network();
}

KnownChannels& PlanTimer::network() {
  if (!network_) network_ = KnownChannels::of(*topology_, num_gpus_);
  return *network_;
}

PreparedJob PlanTimer::prepared(const Job& job, KnownChannels& network) const {
  SimulateOptions options;
  options.ways = ways_;
  options.known_channels = &network;
  return {job, network.fabric(), options};
}

std::size_t PlanTimer::count_simulated_ranks(const Job& job) {
  return topology_ ? prepared(job, network()).folded.quotient().ranks.count() : 0;
}

Simulation PlanTimer::run(const Job& job, KnownChannels& network) {
  EngineChoices choices;
  choices.solver = solver_.get();
  simulated_share_ = 0;
  choices.simulated_share = &simulated_share_;
  ++simulations_;
  Simulation simulation = run_job_in_lanes(prepared(job, network), models_.front(), choices);
  simulated_ranks_ = simulation.ranks.size();
  return simulation;
}

Report PlanTimer::report(const Scenario& scenario, const Job& job, const Report& memory) {
  if (!topology_) return predict(scenario, job, SimulateOptions{}, memory).report;
  const auto simulate_job = [&](const Job& of_shape, const SimulateOptions&) {
    std::vector<SimulatedStep> steps(1);
    steps.front().simulation = run(of_shape, network());
    return steps;
  };
  return make_report(scenario, job, simulate_mix(scenario, job, {}, simulate_job, detail_), memory);
}

Report PlanTimer::report_by_tiles(const Scenario& scenario, Job& job, const Report& memory) {
  std::optional<TiledJob> tiled;
  if (topology_ && ways_.empty() && !microbatches_differ(scenario.training) &&
      is_non_blocking(*topology_))
    tiled = two_tiles_of(job, static_cast<std::size_t>(topology_->node.gpus));
  if (!tiled) return report(scenario, job, memory);
  const std::pair key(tiled->job.ranks.size(), tiled->scale);
  if (!tile_fabrics_.contains(key))
    tile_fabrics_.try_emplace(key, fabric_of_tiles(*topology_, *tiled), key.second);
  StepMix mix;
  job.programs.swap(tiled->job.programs);
  mix.steps.emplace_back().simulation = scaled_up(run(tiled->job, tile_fabrics_.at(key)), *tiled);
  job.programs.swap(tiled->job.programs);
  return make_report(scenario, job, mix, memory);
}

}  // namespace stepcast
