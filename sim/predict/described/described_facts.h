// Computes the StepFacts (batch size, parameter count, FLOPs and so on) of a scenario that is
// described by a model and a plan, as opposed to captured from a training script.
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
