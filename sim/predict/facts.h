// Returns the StepFacts of a scenario, whether it has a model and a plan or a recorded step.
#pragma once

#include <memory>

#include "sim/scenario/scenario.h"
#include "sim/workload/step_facts.h"

namespace stepcast {

/// Returns the facts that do not depend on the plan, which may be missing or infeasible.
WorkloadFacts workload_facts(const Scenario& scenario);
std::shared_ptr<const StepFacts> step_facts(const Scenario& scenario);

/// Returns a Regime, the features by which runs are compared, with the name `model` and the
/// scenario's software, cluster and source. The caller adds the features of the workload.
Regime cluster_regime(const Scenario& scenario, const std::string& model);

}  // namespace stepcast
