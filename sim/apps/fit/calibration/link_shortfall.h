// Detects a network whose measured bandwidth is far below that in its topology description. The
// calibration's priors allow only small corrections, so the bandwidth of such a network is scaled
// down for all collectives before the fit.
#pragma once

#include <vector>

#include "sim/apps/fit/validation/collective_samples.h"
#include "sim/base/messages/note.h"

namespace stepcast {

/// Lowers the intra-node or inter-node bandwidth of `profile` if the large messages in `samples`
/// are much slower than a healthy network would deliver them. Returns a warning for each slowdown
/// found, and appends its text to `profile.note`.
std::vector<Note> learn_shortfalls(const std::vector<const CollectiveSample*>& samples,
                                   NetworkProfile& profile);

}  // namespace stepcast
