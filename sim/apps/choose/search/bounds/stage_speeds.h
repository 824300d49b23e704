// Estimates how fast the pipeline stages are on a cluster with several kinds of GPUs.
#pragma once

#include <vector>

#include "sim/plan/plan.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// The speed of each stage's slowest GPU, as a fraction of the job's fastest GPU.
struct StageSpeeds {
  /// Each stage's relative peak FLOP/s and relative memory bandwidth. The actual relative speed of
  /// a layer lies between these two values.
  std::vector<double> by_flops, by_bandwidth;
  std::vector<double> likely;  ///< the geometric mean of by_flops and by_bandwidth
};

/// Returns the relative speeds of the plan's stages. The vectors are empty if the cluster has one
/// kind of GPU.
StageSpeeds stage_speeds(const Topology& topology, const Plan& plan);

}  // namespace stepcast
