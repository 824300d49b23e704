// What attention of some models asks of a plan: windows, latent attention, norms of all heads.
#pragma once

#include <vector>

#include "sim/model/model.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// All reasons why ranks can't share the model's attention as the plan says; part of check_plan(),
/// whose rules about positive degrees have passed.
std::vector<Problem> check_attention(const Model& model, const Plan& plan,
                                     const Training& training);

}  // namespace stepcast
