// Measures the weight drift between sites that do not all-reduce their gradients in every step.
#pragma once

#include "kernels/runtime/live/step_hook.h"

namespace stepcast {

/// Returns the largest distance of any weight from its mean over the sites. All ranks call it
/// together, between steps, and get the same result. Sites are consecutive ranges of ranks.
double disagreement(const RankAtWork& work, std::int64_t sites);

}  // namespace stepcast
