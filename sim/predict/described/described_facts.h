// Computes the StepFacts, such as batch, parameters and FLOPs, of a scenario that has a model and a
// plan instead of a capture.
#pragma once

#include "sim/scenario/scenario.h"
#include "sim/workload/step_facts.h"

namespace stepcast {

/// Returns the facts that do not depend on the plan. The scenario's plan may be missing or
/// infeasible.
WorkloadFacts described_workload(const Scenario& scenario);
/// Returns all facts of the step. The scenario's plan must be feasible.
StepFacts described_step(const Scenario& scenario);

}  // namespace stepcast
