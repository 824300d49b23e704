// What a plan for experts asks of the model and of the rest of the plan.
#pragma once

#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// All reasons why experts can't lie so; part of check_plan(), whose rules about positive degrees
/// and sites have passed.
std::vector<Problem> check_experts(const Model& model, const Plan& plan, const Training& training);

/// Puts experts on as many ranks as the plan wants, or the next smaller number that its degrees and
/// the model allow.
void fit_experts(const Model& model, Plan& plan);

}  // namespace stepcast
