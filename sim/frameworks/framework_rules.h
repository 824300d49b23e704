// Checks which plans each training framework can run. `check`, `search` and `export` all use these
// rules, so a plan that a search recommends can be exported.
#pragma once

#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns every reason why `framework` cannot run the scenario's model and training with `plan`,
/// which must pass check_plan(). Each problem has the path of a field; those of the plan begin with
/// "plan". Returns nothing for Framework::kAny.
std::vector<Problem> check_framework(Framework framework, const Scenario& scenario,
                                     const Plan& plan);

/// Returns those problems of check_framework() that are limits of the framework itself: of the plan
/// and of quantized weights. The others are limits of stepcast's exports.
std::vector<Problem> reasons_not_to_run(Framework framework, const Scenario& scenario,
                                        const Plan& plan);

/// Returns whether `framework` is modeled without tensor, pipeline, context and expert parallelism.
constexpr bool is_data_parallel_only(Framework framework) {
  return framework == Framework::kAccelerate || framework == Framework::kTorchtune ||
         framework == Framework::kUnsloth;
}

}  // namespace stepcast
