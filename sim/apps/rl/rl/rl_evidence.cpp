#include "sim/apps/rl/rl/rl_evidence.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <numeric>

#include "sim/apps/rl/rl/rl_work.h"
#include "sim/base/numerics/portable_math.h"
#include "sim/model/huggingface/families.h"

namespace stepcast {
namespace {

/// The assumed correlation between the errors of two runs with identical settings.
constexpr double kCorrelationOfRepeats = 0.95;

/// Returns the name that identifies `model` in a stored run. An unnamed config.json is called by
/// its model_type, which models of all sizes share.
std::string stored_model_name(const Model& model) {
  if (family_named(model.name) == nullptr) return model.name;
  return model.name + ", " + parameters_text(count_parameters(model).total);
}

bool is_relevant(const RlObservation& run, const RlScenario& scenario) {
  const Scenario& trainer = scenario.trainer;
  // Earlier releases stored an unnamed config.json under the name of the scenario's file.
  const bool has_earlier_name = family_named(trainer.model.name) != nullptr &&
                                run.model == std::filesystem::path(trainer.file).stem().string();
  return run.gpu == trainer.topology.device.name &&
         (has_earlier_name || run.model == trainer.model.name ||
          run.model == stored_model_name(trainer.model));
}

struct PhaseCorrection {
  double factor = 1;
  double unexplained = 1;  ///< the fraction of the error variance left after the correction
};

/// Returns the correction for `phase` that the user's measured runs imply. If some runs used the
/// same settings for this phase as the scenario, the other runs are ignored.
///
/// This is the shrinkage estimate of a random-effects model. Let the error variance be 1, and let
/// the fraction c of it be common to all runs. The mean log error of n runs then has the variance c
/// + (1 - c) / n, and the covariance c with a new run. The mean is weighted by covariance /
/// variance,
///   w = n c / (n c + 1 - c),
/// and the fraction 1 - w c of the variance remains.
PhaseCorrection correction_of(const RlScenario& scenario, RlPhase phase) {
  const std::string engine = engine_settings_key(scenario),
                    trainer = trainer_settings_key(scenario);
  for (const bool wants_same : {true, false}) {
    double runs = 0, sum = 0;
    for (const RlObservation& run : scenario.rl.observations) {
      const bool is_same = (phase > kGeneration || run.engine == engine) &&
                           (phase == kGeneration || run.trainer == trainer);
      if (!is_relevant(run, scenario) || run.ratios[phase] == 0 || is_same != wants_same) continue;
      runs += 1;
      sum += natural_log(run.ratios[phase]);
    }
    if (runs == 0) continue;
    const double shared = wants_same ? kCorrelationOfRepeats : scenario.rl.costs.run_correlation;
    const double weight = runs * shared / (runs * shared + 1 - shared);
    return {exponential(weight * sum / runs), 1 - weight * shared};
  }
  return {};
}

}  // namespace

RlEstimate estimate_step(const RlScenario& scenario, const ByPhase<Seconds>& simulated) {
  const RlCosts& costs = scenario.rl.costs;
  RlEstimate estimate{.phases = simulated,
                      .sigmas = {costs.sync_sigma, costs.generation_sigma, 0, costs.forward_sigma,
                                 costs.forward_sigma, costs.update_sigma},
                      .step_time = {}};
  estimate.own_runs =
      std::ranges::count_if(scenario.rl.observations,
                            [&](const RlObservation& run) { return is_relevant(run, scenario); });
  for (const RlPhase phase : kRlPhases) {
    if (estimate.own_runs == 0) break;
    const PhaseCorrection correction = correction_of(scenario, phase);
    estimate.phases[phase] = estimate.phases[phase] * correction.factor;
    estimate.sigmas[phase] *= std::sqrt(correction.unexplained);
  }
  estimate.step_time = rl_step_time(scenario.rl, estimate.phases);
  const ByPhase<Seconds> critical = critical_phases(scenario.rl, estimate.phases);
  double together = 0, apart = 0;
  for (const RlPhase phase : kRlPhases) {
    const double sigma = critical[phase] / estimate.step_time * estimate.sigmas[phase];
    together += sigma;
    apart += sigma * sigma;
  }
  estimate.sigma = std::sqrt(costs.phase_correlation * together * together +
                             (1 - costs.phase_correlation) * apart);
  return estimate;
}

RlObservation observation_of(const RlScenario& scenario, const ByPhase<Seconds>& simulated) {
  MeasuredPhases measured = scenario.rl.measured;
  // Asynchronous generation overlaps training. A time that fits into the step after training is
  // therefore only the wait for it. The tolerance allows for each time being a separate median.
  constexpr double kTolerance = 1.05;
  const Seconds training =
      simulated[kReward] + measured.log_probs + measured.reference + measured.update;
  if (scenario.rl.staleness > 0 && training + measured.generation < measured.step_time * kTolerance)
    measured.generation = Seconds(0);
  ByPhase<Seconds> times = {measured.weight_sync, measured.generation, simulated[kReward],
                            measured.log_probs,   measured.reference,  measured.update};
  // If weight synchronization was not measured separately, it is included in the measured
  // generation time. Split that time in the simulated proportion.
  if (measured.weight_sync == Seconds(0)) {
    times[kWeightSync] = measured.generation * (simulated[kWeightSync] /
                                                (simulated[kWeightSync] + simulated[kGeneration]));
    times[kGeneration] -= times[kWeightSync];
  }
  // Scale the simulated time of each unmeasured phase by the whole step's measured / simulated
  // ratio, with the reward time excluded from the step. kMaxStepOverWork keeps that ratio positive
  // even if the configured reward time exceeds the measured step.
  constexpr double kMaxStepOverWork = 100;
  const Seconds work =
      std::max(measured.step_time - simulated[kReward], measured.step_time / kMaxStepOverWork);
  const double step_ratio =
      work /
      std::max(rl_step_time(scenario.rl, simulated) - simulated[kReward], simulated[kWeightSync]);
  for (const RlPhase phase : kRlPhases)
    if (times[phase] == Seconds(0) || simulated[phase] == Seconds(0))
      times[phase] = simulated[phase] * step_ratio;
  // Scale the phases so that they add up to the measured step. Skip this in asynchronous RL, where
  // phases overlap.
  const double spread =
      scenario.rl.staleness > 0
          ? 1
          : work / (std::accumulate(times.begin(), times.end(), Seconds(0)) - times[kReward]);
  RlObservation run{stored_model_name(scenario.trainer.model),
                    scenario.trainer.topology.device.name, engine_settings_key(scenario),
                    trainer_settings_key(scenario)};
  for (const RlPhase phase : kRlPhases)
    if (phase != kReward && simulated[phase] > Seconds(0))
      run.ratios[phase] = std::clamp(spread * (times[phase] / simulated[phase]), 1e-3, 1e3);
  return run;
}

}  // namespace stepcast
