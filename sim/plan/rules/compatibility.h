// Which features exclude each other, as one table. check_plan() and the search read it, and the
// support matrix of tools/manual/compatibility.md is generated from it.
#pragma once

#include <string>
#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Returns a problem for each pair of features in use that exclude each other. Problem::unsupported
/// distinguishes a limit of stepcast from a pair that no software can run. The plan's parallel
/// sizes must be positive.
std::vector<Problem> check_compatibility(const Model& model, const Plan& plan,
                                         const Training& training, const Traits& traits);

/// Returns a Markdown matrix that shows which of the main features can be combined.
std::string support_matrix();

/// Returns a Markdown table of all pairs of features that cannot be combined, with the reasons.
std::string exclusion_table();

}  // namespace stepcast
