// Replays a traced job on the network of a cluster.
#pragma once

#include "sim/apps/interop/chakra/traced_job.h"
#include "sim/scenario/cluster.h"

namespace stepcast {

/// Returns the peak 16-bit FLOP/s and the memory bandwidth of `device`, or nothing if it has no
/// 16-bit peak.
std::optional<Roofline> roofline_of(const Device& device);

/// Returns a scenario that replays `traced` on the cluster `topology`, which is a built-in name or
/// a file path. Rank r runs on GPU r, and CPU overhead is not simulated. Throws the errors of
/// load_cluster(), Error(kInfeasible) if there are more ranks than GPUs, and Error(kUnsupported) if
/// the cluster has several device types.
Scenario replayed_scenario(TracedJob traced, const std::string& name, const std::string& topology,
                           const Library& library);

}  // namespace stepcast
