// Checks a scenario for features that cannot be combined. check_plan(), the search and the support
// matrix in tools/manual/compatibility.md all use the same table of incompatible pairs, which is in
// exclusions.cpp.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "sim/model/model.h"
#include "sim/model/parts.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Returns a problem for each pair of enabled features that cannot be combined.
/// Problem::unsupported is true if the conflict is a limitation of stepcast, and false if no
/// software can run the pair. The plan's parallel sizes must be positive. `layers` are the
/// layer_types() of `model`.
std::vector<Problem> check_compatibility(const Model& model, std::span<const LayerType> layers,
                                         const Plan& plan, const Training& training,
                                         const Traits& traits);

/// Returns a Markdown matrix that shows which of the main features can be combined.
std::string support_matrix();

/// Returns a Markdown table of all pairs of features that cannot be combined, with the reasons.
std::string exclusion_table();

}  // namespace stepcast
