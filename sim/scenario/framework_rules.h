// The plans that each training framework can run. `check`, `search` and `export` all ask here, so a
// plan that a search recommends can be exported.
#pragma once

#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns every reason why `framework` cannot run the scenario's model and training with `plan`,
/// which must pass check_plan(). Each problem has the path of a field; those of the plan begin with
/// "plan". Returns nothing for Framework::kAny.
std::vector<Problem> check_framework(Framework framework, const Scenario& scenario,
                                     const Plan& plan);

}  // namespace stepcast
