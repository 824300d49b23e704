// Computes a scenario's Regime: the features by which sim/evidence finds similar measured runs.
#pragma once

#include "sim/evidence/observation.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the regime of `scenario` under `plan`, without the figures that need a simulation.
Regime workload_regime(const Scenario& scenario, const Plan& plan);

}  // namespace stepcast
