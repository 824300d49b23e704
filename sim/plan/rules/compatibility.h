// Which features exclude each other, as one table. check_plan() and the search read it, and the
// support matrix of scenarios/compatibility.md is generated from it.
#pragma once

#include <string>
#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Returns a problem for each pair of features in use that exclude each other. Problem::unsupported
/// distinguishes a limit of stepcast from a pair that no software can run. The degrees of the plan
/// must be positive.
std::vector<Problem> check_compatibility(const Model& model, const Plan& plan,
                                         const Training& training, const Traits& traits);

/// Returns the Markdown matrix of the main features.
std::string support_matrix();

/// Returns the Markdown table of all exclusions, with their reasons.
std::string exclusion_table();

}  // namespace stepcast
