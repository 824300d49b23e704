// Measures the weight drift between sites: groups of replicas that do not all-reduce their
// gradients with each other in every step, as in DiLoCo.
#pragma once

#include "kernels/runtime/live/step_hook.h"

namespace stepcast {

/// Returns the weight drift between `sites` groups of replicas, each a consecutive range of ranks:
/// the largest distance of any weight from its mean over the groups. All ranks call it together,
/// between steps, and get identical results.
double disagreement(const RankAtWork& work, std::int64_t sites);

}  // namespace stepcast
