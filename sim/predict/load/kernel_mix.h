// Breaks down the kernel time of a captured step by type of kernel, without a simulation. The mix
// determines the GPU's clock and the width of the prediction interval.
#pragma once

#include "sim/scenario/scenario.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {

/// Returns the relative sigma of a step of `job`, all of whose kernels are timed by models.
double modeled_sigma(const Scenario& scenario, const Job& job);

/// Sets the tensor-core load of `step`, its sigma, and the shares of its time that a profile of its
/// operators has measured. With such a profile, the caller must replace the sigma.
void add_kernel_mix(const Scenario& scenario, RecordedStep& step);

}  // namespace stepcast
