// Validates the multi-site settings of a plan (plan.sites and plan.between_sites).
#pragma once

#include <vector>

#include "sim/base/error.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Returns every reason why the plan's multi-site training (local SGD, DiLoCo, gossip) cannot run;
/// none for a single site.
std::vector<Problem> check_sites(const Plan& plan);

}  // namespace stepcast
