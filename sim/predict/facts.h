// Computes the StepFacts (batch size, parameter count, FLOPs and so on) of any scenario, whether it
// is described by a model and a plan or captured from a training script.
#pragma once

#include <memory>

#include "sim/base/answer/figures.h"
#include "sim/scenario/scenario.h"
#include "sim/workload/step_facts.h"

namespace stepcast {

/// Returns the properties of the workload that do not depend on the plan, such as its batch size,
/// parameter count and model FLOPs. The scenario's plan may be missing or infeasible.
WorkloadFacts workload_facts(const Scenario& scenario);
std::shared_ptr<const StepFacts> step_facts(const Scenario& scenario);

/// Returns "plan", which a scenario can hold unchanged, "plan_text" and the parallel degrees.
Figures plan_figures(const Plan& plan);

/// Returns a partly filled Regime (the features used to find similar measured runs). Sets the model
/// name to `model`, and takes the software, cluster and source from `scenario`. The caller fills in
/// the workload's features.
Regime cluster_regime(const Scenario& scenario, const std::string& model);

}  // namespace stepcast
