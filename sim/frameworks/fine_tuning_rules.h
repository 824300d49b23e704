// Checks which parallelism plans torchtune and Unsloth can run. The model architecture is not
// checked, because stepcast does not export configurations for these frameworks.
#pragma once

#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns every reason why torchtune's single-device and FSDP2 recipes cannot run `plan`.
std::vector<Problem> check_torchtune(const Scenario& scenario, const Plan& plan);

/// Returns every reason why Unsloth, on one GPU or with DDP, cannot run `plan`.
std::vector<Problem> check_unsloth(const Scenario& scenario, const Plan& plan);

}  // namespace stepcast
