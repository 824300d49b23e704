// Computes the StepFacts (batch size, parameter count, FLOPs and so on) of a scenario that is
// described by a model and a plan, as opposed to captured from a training script.
#pragma once

#include "sim/evidence/observation.h"
#include "sim/scenario/scenario.h"
#include "sim/workload/step_facts.h"

namespace stepcast {

/// Returns the facts about the workload that do not depend on the parallelism plan, such as its
/// parameter count. The scenario's plan may be missing or infeasible.
WorkloadFacts described_workload(const Scenario& scenario);
/// Returns the batch size, parameter count, FLOPs and other facts of a training step, including
/// those that depend on the parallelism plan. The scenario's plan must be feasible.
StepFacts described_step(const Scenario& scenario);

/// Returns the properties of a run that its prediction error depends on, such as model size and
/// parallel degrees, for `scenario` trained with `plan`. Fields that require a simulation are left
/// unset.
Regime workload_regime(const Scenario& scenario, const Plan& plan);

}  // namespace stepcast
