// Estimates the distribution of the real time of an RL step. Each phase has its own log-normal
// prediction error, whose sigma comes from published RL runs. The user's measured runs with the
// same model and GPU shift the estimate and reduce its uncertainty.
//
// To first order, the step's relative error is the sum of the phases' errors, each weighted by its
// fraction of the critical path. Let s[i] be that fraction times the sigma of phase i. If every
// pair of phases has the correlation r (RlCosts::phase_correlation), the variance of the sum is
//
//   sigma^2 = r (sum of s[i])^2 + (1 - r) (sum of s[i]^2)
#pragma once

#include <cstdint>

#include "sim/apps/rl/rl/rl_scenario.h"

namespace stepcast {

struct RlEstimate {
  ByPhase<Seconds> phases = {};  ///< the median time of each phase
  ByPhase<double> sigmas = {};   ///< the standard deviation of each phase's ln(time)
  Seconds step_time;
  double sigma = 0;
  std::int64_t own_runs = 0;  ///< the number of the user's runs with this model and GPU
};

RlEstimate estimate_step(const RlScenario& scenario, const ByPhase<Seconds>& simulated);

/// Returns each phase's ratio of the time in `scenario.rl.measured` to the `simulated` time. The
/// measurement must include a step time.
RlObservation observation_of(const RlScenario& scenario, const ByPhase<Seconds>& simulated);

}  // namespace stepcast
