// What was written for another program is read again before anybody gets it.
#pragma once

#include <string>

#include "sim/interop/frameworks/framework_run.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Throws Error(kUnsupported) for a scenario that no framework's flags or settings describe: a
/// model made of parts, a teacher, weights that are frozen, sparse or rounded.
void check_can_be_said(const Scenario& scenario, const std::string& by_whom);

/// Throws Error(kUnsupported) for the first field of model, plan or training that `said` has
/// otherwise than the scenario. `by_whom`: "flag of Megatron-LM". How many replicas there are, and
/// what follows from the GPUs, is not looked at.
void check_read_back(const Scenario& scenario, FrameworkRun said, const std::string& by_whom);

/// Whether both say the same in every field but the name.
bool same_model(const Model& a, const Model& b);

}  // namespace stepcast
