// Computes a scenario's Regime: the features by which sim/evidence finds similar measured runs.
#pragma once

#include "sim/evidence/observation.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the properties of a run that its prediction error depends on, such as model size and
/// parallel degrees, for `scenario` trained with `plan`. Fields that require a simulation are left
/// unset.
Regime workload_regime(const Scenario& scenario, const Plan& plan);

}  // namespace stepcast
