// The constraints of expert parallelism on the model and the rest of the plan.
#pragma once

#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Returns every reason why the plan's expert parallelism is invalid or not supported. check_plan()
/// calls it after it has checked the multi-site settings and that all parallel sizes are positive.
std::vector<Problem> check_experts(const Model& model, const Plan& plan, const Training& training);

}  // namespace stepcast
