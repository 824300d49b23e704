#include "sim/search/plan_timer.h"

#include <algorithm>
#include <utility>

#include "sim/engine/job_run.h"
#include "sim/predict/step_limits.h"
#include "sim/stepcast.h"

namespace stepcast {

PlanTimer::PlanTimer(const Scenario& question) : models_(cost_models(question)) {
  if (models_.size() > 1 || question.topology.ranks_per_gpu > 1) return;
  network_.emplace(Fabric(question.topology, question.num_gpus), Bytes(400 << 20));
  ways_ = scheduled_ways(models_.front().network().choices);
}

Simulation PlanTimer::run(const Job& job, bool attributes) {
  SimulateOptions options;
  options.attribute = attributes;
  options.ways = ways_;
  options.known_channels = &*network_;
  EngineChoices choices;
  choices.solver = solver_.get();
  const PreparedJob prepared(job, network_->fabric(), std::move(options));
  Simulation simulation = run_job_in_lanes(prepared, models_.front(), choices);
  simulated_ranks_ = simulation.ranks.size();
  ++simulations_;
  return simulation;
}

StepMix PlanTimer::run_mix(const Scenario& scenario, const Job& job, bool attributes) {
  return simulate_mix(scenario, job, {}, [&](const Job& of_shape, const SimulateOptions&) {
    std::vector<SimulatedStep> steps(1);
    steps.front().simulation = run(of_shape, attributes);
    return steps;
  });
}

Seconds PlanTimer::step_time(const Scenario& scenario, const Job& job) {
  if (!network_) return predict_step_time(scenario, job);
  return std::max(run_mix(scenario, job, false).step_time(), data_loading_time(scenario));
}

Report PlanTimer::report(const Scenario& scenario, const Job& job) {
  if (!network_) return predict(scenario, job, SimulateOptions{}).report;
  return make_report(scenario, job, run_mix(scenario, job, true), memory_report(scenario, job));
}

}  // namespace stepcast
