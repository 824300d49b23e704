// Detects a network that is far slower than its topology states. The priors of a calibration allow
// only small changes, so the bandwidth that all collectives share is scaled before the fit.
#pragma once

#include <string_view>
#include <vector>

#include "sim/base/note.h"
#include "sim/validation/collective_samples.h"

namespace stepcast {

inline constexpr std::string_view kSlowNetworkCauses =
    "Usual causes: NCCL uses sockets or too few NICs (see NET/ with NCCL_DEBUG=INFO), GPUDirect "
    "RDMA is off, or a link runs below its rate (ibstat)";

/// Lowers the intra-node and inter-node bandwidths of `profile` to match the large messages of
/// `samples`, if those are slower than on any healthy machine. Returns a warning for each
/// shortfall, and appends the finding to the profile's note.
std::vector<Note> learn_shortfalls(const std::vector<const CollectiveSample*>& samples,
                                   NetworkProfile& profile);

}  // namespace stepcast
