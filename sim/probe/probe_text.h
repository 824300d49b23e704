// Formats a ProbePlan as text or JSON.
#pragma once

#include <string>

#include "sim/probe/probe_plan.h"

namespace stepcast {

/// `folder` is where the files of the plan are.
std::string probe_plan_table(const ProbePlan& plan, const std::string& folder);
std::string probe_plan_json(const ProbePlan& plan);

}  // namespace stepcast
