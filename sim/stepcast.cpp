#include "sim/stepcast.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "sim/engine/message/job_traffic.h"
#include "sim/predict/facts.h"
#include "sim/predict/programs.h"
#include "sim/predict/step_limits.h"

namespace stepcast {
namespace {

std::shared_ptr<const Traffic> mean_traffic(const StepMix& mix) {
  double count = 0;
  for (const SimulatedStep& step : mix.steps) count += static_cast<double>(step.times);
  auto mean = std::make_shared<Traffic>();
  for (const SimulatedStep& step : mix.steps)
    mean->add(*step.simulation.traffic, static_cast<double>(step.times) / count);
  return mean;
}

Prediction predict_own_job(const Scenario& scenario, Job job, const SimulateOptions& options,
                           const Report& memory) {
  return naming_file(scenario, [&] {
    StepMix mix = simulate_mix(scenario, job, options);
    Report report = make_report(scenario, job, mix, memory);
    SimulatedStep& shown = mix.steps[mix.shown];
    if (options.traffic && mix.steps.size() > 1) shown.simulation.traffic = mean_traffic(mix);
    return Prediction{.job = std::move(shown.job ? *shown.job : job),
                      .simulation = std::move(shown.simulation),
                      .report = std::move(report)};
  });
}

}  // namespace

Job build_programs(const Scenario& scenario) {
  return lower_scenario(scenario, ProgramUse::kExecution);
}

Job build_timed_programs(const Scenario& scenario) {
  return lower_scenario(scenario, ProgramUse::kTiming);
}

Job write_programs(const Scenario& scenario) {
  return lower_scenario(scenario, ProgramUse::kUnverifiedTiming);
}

Prediction predict(const Scenario& scenario, const SimulateOptions& options) {
  Job job = build_timed_programs(scenario);
  const Report memory = predict_memory(scenario, job);
  return predict_own_job(scenario, std::move(job), options, memory);
}

Prediction predict(const Scenario& scenario, Job job, const SimulateOptions& options) {
  const Report memory = predict_memory(scenario, job);
  return predict(scenario, std::move(job), options, memory);
}

Prediction predict(const Scenario& scenario, Job job, const SimulateOptions& options,
                   const Report& memory) {
  require_own_job(scenario, job);
  return predict_own_job(scenario, std::move(job), options, memory);
}

Seconds predict_step_time(const Scenario& scenario, const Job& job) {
  require_own_job(scenario, job);
  const Seconds busy = simulate_busy_time(scenario, job);
  if (scenario.loader_samples_per_s == 0) return busy;
  return std::max(busy, data_loading_time(scenario, workload_facts(scenario).samples));
}

void check(const Scenario& scenario, const Job& job) {
  naming_file(scenario, [&] { check_steps(scenario, job); });
}

Report predict_memory(const Scenario& scenario) {
  return predict_memory(scenario, lower_scenario(scenario, ProgramUse::kMemory));
}

Report predict_memory(const Scenario& scenario, const Job& job) {
  return naming_file(scenario, [&] { return memory_report(scenario, job); });
}

}  // namespace stepcast
