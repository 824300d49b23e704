// Breaks down the kernel time of a captured step by type of kernel, without a simulation. The mix
// determines the GPU's clock and the width of the prediction interval.
#pragma once

#include "sim/scenario/scenario.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {

/// Returns the relative standard deviation of the predicted step time of `job`, assuming that all
/// kernel times come from cost models rather than from measurements.
double modeled_sigma(const Scenario& scenario, const Job& job);

/// Sets the tensor-core load of `step`, the uncertainty of its prediction (facts.stack_sigma), and
/// the fractions of its kernel time with and without profiled operator timings. The uncertainty
/// assumes modeled kernel times, so the caller must overwrite it if operators were profiled.
void add_kernel_mix(const Scenario& scenario, RecordedStep& step);

}  // namespace stepcast
