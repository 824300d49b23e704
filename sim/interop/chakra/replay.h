// Replays a traced job on the network of a cluster.
#pragma once

#include "sim/engine/simulate.h"
#include "sim/interop/chakra/traced_job.h"
#include "sim/scenario/cluster.h"

namespace stepcast {

/// Returns the peak 16-bit FLOP/s and the memory bandwidth of `device`, or nothing if it has no
/// 16-bit peak.
std::optional<Roofline> roofline_of(const Device& device);

/// Simulates a job imported from Chakra traces, with rank r on GPU r and no CPU time. With ECMP
/// routing it uses the first random choice of routes. Throws like simulate(), Error(kInfeasible)
/// for more ranks than GPUs, and Error(kUnsupported) for a cluster with several device types.
Simulation replay(const TracedJob& traced, const Cluster& cluster);

}  // namespace stepcast
