// Verifies an exported configuration by importing it again before it is returned.
#pragma once

#include <string>

#include "sim/interop/frameworks/framework_run.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Checks that a scenario can be exported to a training framework. Throws Error(kUnsupported) for
/// what no framework's flags or settings describe: a composed model, or distillation.
void check_can_be_said(const Scenario& scenario, const std::string& by_whom);

/// Checks that `said`, an exported configuration imported again, matches the scenario. Throws
/// Error(kUnsupported) for the first model, plan or training field that differs. `by_whom` is a
/// phrase such as "flag of Megatron-LM". dp and the values derived from the number of GPUs are not
/// compared.
void check_read_back(const Scenario& scenario, FrameworkRun said, const std::string& by_whom);

/// Returns whether the models agree in every field but the name.
bool same_model(const Model& a, const Model& b);

}  // namespace stepcast
