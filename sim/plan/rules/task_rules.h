// What a plan has to keep to where the model has several tasks.
#pragma once

#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Returns every reason for which the tasks can't be trained so.
std::vector<Problem> check_tasks(const Model& model, const Plan& plan, const Training& training);

}  // namespace stepcast
