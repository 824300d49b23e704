// Converts the times in a trace into measured kernel times for a device profile, and into the costs
// of a software stack.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/judge/diagnosis/hardware.h"

namespace stepcast {

/// Returns the median time, over all ranks, of each traced operator that corresponds to one of
/// stepcast's kernels. The result is ordered by kernel name.
std::vector<MeasuredKernel> measured_points(const TracedRun& run);

/// Returns `profile` with the measured kernel times `points` added. A weight-gradient GEMM is also
/// added with m and n swapped, because a framework may compute either the gradient or its
/// transpose.
DeviceProfile with_points(DeviceProfile profile, const std::vector<MeasuredKernel>& points);

/// Returns overrides, such as "stack.gemm_efficiency=0.93", that make the prediction of `scenario`
/// match the compute times, launch times and CPU stalls in `trace`, and the inter-node bandwidth in
/// `run`. Throws Error(kInput) if that would need an efficiency outside the valid range.
std::vector<std::string> measured_stack_costs(const TracedRun& run, const RankTimeline& trace,
                                              const Scenario& scenario);

}  // namespace stepcast
