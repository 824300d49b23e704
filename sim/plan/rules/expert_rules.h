// The constraints of expert parallelism on the model and the rest of the plan.
#pragma once

#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Returns every reason why the experts cannot be placed as planned. check_plan() calls it after
/// its checks of positive degrees and of sites have passed.
std::vector<Problem> check_experts(const Model& model, const Plan& plan, const Training& training);

/// Keeps the plan's expert-parallel size, or lowers it to the next value that the plan's other
/// degrees and the model allow.
void fit_experts(const Model& model, Plan& plan);

}  // namespace stepcast
