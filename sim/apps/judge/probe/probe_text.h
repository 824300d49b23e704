// Formats a ProbePlan as text or JSON. The plan lists short training runs (probes) whose
// measurements improve the prediction of a larger run.
#pragma once

#include <string>

#include "sim/apps/judge/probe/probe_plan.h"

namespace stepcast {

/// Formats the planned probes as text. `folder` is the directory that holds their files.
std::string probe_plan_table(const ProbePlan& plan, const std::string& folder);
std::string probe_plan_json(const ProbePlan& plan);

}  // namespace stepcast
