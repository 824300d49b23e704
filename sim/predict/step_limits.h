// Models two causes of a slower step other than kernels and communication: GPUs of unequal speed,
// and the data loader.
#pragma once

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the expected kernel time on the job's slowest GPU relative to an average GPU, given
/// Scenario::gpu_speed_variation. All ranks wait for the slowest GPU.
double slowest_gpu_factor(const Scenario& scenario);

/// Returns the time that the data loaders on the job's nodes need to deliver `samples` samples, or
/// zero if the scenario has no `data_loader`. Loaders prefetch, so this time is a lower bound on
/// the step time rather than an addition to it.
Seconds data_loading_time(const Scenario& scenario, double samples);

}  // namespace stepcast
