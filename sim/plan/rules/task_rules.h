// Plan rules for multi-task models.
#pragma once

#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Returns every reason why the tasks of a multi-task model cannot be trained with this plan.
std::vector<Problem> check_tasks(const Model& model, const Plan& plan, const Training& training);

}  // namespace stepcast
