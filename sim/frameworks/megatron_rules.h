// Checks which parallelism plans Megatron-LM can run. The rules mirror the checks in its
// validate_args(), TransformerConfig, OptimizerConfig and initialize_model_parallel().
#pragma once

#include <string_view>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

inline constexpr std::string_view kMegatronVersion = "Megatron-LM core 0.19";

/// Returns every reason why Megatron-LM cannot run the scenario with `plan`.
std::vector<Problem> check_megatron(const Scenario& scenario, const Plan& plan);

}  // namespace stepcast
