// Breaks down the kernel time of a captured step by type of kernel, without a simulation. The mix
// determines the GPU's clock and the width of the prediction interval.
#pragma once

#include "sim/scenario/scenario.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {

/// Returns the relative standard deviation of the predicted step time of `job`, assuming that all
/// kernel times come from cost models rather than from measurements.
double modeled_sigma(const Scenario& scenario, const Job& job);

/// Fills in three results of `step` from its kernel times: the tensor-core utilization, the
/// uncertainty of the prediction (facts.stack_sigma), and the fractions of time with and without
/// profiled timings. The uncertainty assumes that all kernel times come from cost models, so the
/// caller must overwrite it if operators were profiled.
void add_kernel_mix(const Scenario& scenario, RecordedStep& step);

}  // namespace stepcast
