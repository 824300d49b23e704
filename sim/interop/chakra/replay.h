// A traced job on the network of a cluster.
#pragma once

#include "sim/engine/simulate.h"
#include "sim/interop/chakra/traced_job.h"
#include "sim/scenario/cluster.h"

namespace stepcast {

/// Rank r runs on GPU r, and its CPU takes no time. Where ways are hashed, it is the first draw.
/// Throws as simulate() does; Error(kInfeasible) for more ranks than GPUs, and Error(kUnsupported)
/// for a cluster of several devices.
Simulation replay(const TracedJob& traced, const Cluster& cluster);

}  // namespace stepcast
