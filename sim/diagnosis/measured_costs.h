// Converts the times in a trace into measured kernel times for a device profile, and into the costs
// of a software stack.
#pragma once

#include <string>
#include <vector>

#include "sim/diagnosis/hardware.h"

namespace stepcast {

/// Returns the median time of each cataloged kernel over all ranks, ordered by the kernels' names.
std::vector<MeasuredKernel> measured_points(const TracedRun& run);

/// Returns `profile` with the measured kernel times `points`. A weight-gradient GEMM is also added
/// in its transposed form, since frameworks compute either.
DeviceProfile with_points(DeviceProfile profile, const std::vector<MeasuredKernel>& points);

/// Returns the overrides, such as "stack.gemm_efficiency=0.93", with which `scenario` has the
/// traced compute times, launch times, stalls and inter-node bandwidth of the rank of `trace`.
/// Throws Error(kInput) if a class of kernels differs by more than a stack can express.
std::vector<std::string> measured_stack_costs(const TracedRun& run, const RankTimeline& trace,
                                              const Scenario& scenario);

}  // namespace stepcast
